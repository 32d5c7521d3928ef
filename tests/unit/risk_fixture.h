/* Deploys with terms on the cluster of data_fixture.h, for tests of risks. */
#pragma once

#include "manager/data/left_behind.h"
#include "proto/data/held_data.h"
#include "proto/deploy/risk.h"
#include "tests/unit/data_fixture.h"

#define COMPOSE "replicas: 1 labels { key: \"swarm.rules\" value: compose }"
#define WITH_IMAGE(name, settings, image, mounts)                                      \
	"services { name: " name " update { monitor_ms: 1 } " settings " task { "      \
	"placement { constraints: \"node.hostname==n1\" } container { image: \"" image \
	"\" " mounts "} } } "
#define DB(volume)         SERVICE("shop_db", VOLUME_AT(volume, "/data"))
#define PG(image, mounts)  WITH_IMAGE("shop_db", COMPOSE, image, mounts)
#define IMAGE(name, facts) "images { image: \"" name "\" is_known: true " facts " } "
#define WRITTEN(name)      "data { name: " name " node_id: 1 } "
#define UNWRITTEN(name)    "data { name: " name " node_id: 1 is_unwritten: true } "
#define PG17               IMAGE("pg@17", "volumes: \"/pg/data\" version: \"17.2\" major: \"17\"")
#define PG17_NEWER         IMAGE("pg@17.3", "volumes: \"/pg/data\" version: \"17.3\" major: \"17\"")
#define PG18               IMAGE("pg@18", "volumes: \"/pg\" version: \"18.0\" major: \"18\"")
#define ROWS               VOLUME_AT("rows", "/pg/data")

static Pb__StackApplyReply *last;

static inline int tear_down_all(void **state)
{
	msg_free((ProtobufCMessage *)take_ptr(&last));
	return tear_down(state);
}

static inline void add_risk_keys(struct sw_buf *terms, const Pb__RiskReport *report)
{
	for (size_t i = 0; i < report->n_risks; i++)
		sw_buf_addf(terms, "accepted: %s ", sw_id_format(report->risks[i]->key).text);
}

/* Unless its terms have `holds`, the caller is one that says yes to everything. */
static inline int request_with_yes(build_tx_fn build, const ProtobufCMessageDescriptor *type,
				   const char *text)
{
	const char *terms = strstr(text, "risk_terms {");
	int rc = request(build, type, text, last);

	if (rc != 0 || terms == NULL || strstr(terms, "holds:") != NULL ||
	    !last->risk_report->is_held)
		return rc;
	sw_auto(sw_buf) struct sw_buf again = SW_BUF_INIT(1 << 20);

	terms += strlen("risk_terms {");
	sw_buf_addf(&again, "%.*s ", (int)(terms - text), text);
	add_risk_keys(&again, last->risk_report);
	sw_buf_add_str(&again, terms);
	msg_free(&last->base);
	last = new_stack_apply_reply();
	return request(build, type, sw_buf_str(&again), last);
}

/* Returns the warnings and notes, and then a line for each risk and wish. */
static inline const char *call_with_terms(build_tx_fn build, const ProtobufCMessageDescriptor *type,
					  const char *text)
{
	msg_free((ProtobufCMessage *)last);
	last = new_stack_apply_reply();
	if (request_with_yes(build, type, text) != 0)
		return w->err.msg;
	const Pb__RiskReport *report = last->risk_report;

	remember(last->warnings, last->n_warnings);
	remember(last->notes, last->n_notes);
	for (size_t i = 0; i < report->n_risks; i++)
		sw_buf_addf(&said, "%s: %s; %s\n", risk_code(report->risks[i]->kind),
			    report->risks[i]->text, report->risks[i]->advice);
	for (size_t i = 0; i < report->n_wanted_images; i++)
		sw_buf_addf(&said, "wants %s\n", report->wanted_images[i]);
	for (size_t i = 0; i < report->n_wanted_data; i++)
		sw_buf_addf(&said, "wants %s\n", report->wanted_data[i]->name);
	for (size_t i = 0; i < report->n_wanted_access; i++)
		sw_buf_addf(&said, "wants the owners of %s\n", report->wanted_access[i]->name);
	return sw_buf_str(&said);
}

static inline const char *deploy_with(const char *options, const char *terms, const char *stack,
				      const char *services)
{
	sw_autofree char *text = sw_asprintf("%s risk_terms { %s } spec { name: %s %s }", options,
					     terms, stack, services);

	return call_with_terms(ctl_tx_for_stack_apply, &pb__stack_apply_request__descriptor, text);
}

static inline const char *apply(const char *terms, const char *services)
{
	return deploy_with("prune: true", terms, "shop", services);
}

static inline const char *plan(const char *terms, const char *services)
{
	return deploy_with("prune: true dry_run: true", terms, "shop", services);
}

#define assert_no_risk(text)                                                     \
	do {                                                                     \
		const char *all = (text);                                        \
		if (last->risk_report == NULL || last->risk_report->n_risks > 0) \
			fail_msg("%s", all);                                     \
	} while (0)

static inline int call(build_tx_fn build, const ProtobufCMessageDescriptor *type,
		       const ProtobufCMessageDescriptor *reply_type, const char *text)
{
	sw_automsg ProtobufCMessage *reply = msg_new(reply_type);

	return request(build, type, text, reply);
}

static inline void down(const char *ref)
{
	assert_int_equal(call(ctl_tx_for_stack_remove, &pb__ref__descriptor,
			      &pb__stack_remove_reply__descriptor, ref),
			 0);
}

static inline int carry(const char *text)
{
	return call(ctl_tx_for_volume_carry, &pb__volume_carry_request__descriptor,
		    &pb__volume_carry_reply__descriptor, text);
}

static inline bool is_hidden(const char *name)
{
	struct store_tx *tx = store_tx_new(w->store, 0);
	const Pb__VolumeCopy *c = copies_find(tx, name, 1);
	bool result = c != NULL && left_behind_is_hidden(tx, c);

	store_tx_free(tx);
	return result;
}

static inline const Pb__ContainerSpec *db(void)
{
	return find_service(w, "shop_db")->spec->task->container;
}
