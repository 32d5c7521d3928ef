#include "cli/names/survey.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/client/context.h"
#include "cli/client/host.h"
#include "cli/client/lookup.h"
#include "cli/client/volume_usage.h"
#include "cli/output/human.h"
#include "proto/container.h"
#include "proto/container/compose_container.h"
#include "proto/data/volume_group.h"
#include "proto/history.pb-c.h"
#include "proto/msg.h"

static const struct {
	enum name_kind kind;
	Pb__Kind table;
} tables[] = {
	{NAME_SERVICE, PB__KIND__KIND_SERVICE}, {NAME_STACK, PB__KIND__KIND_STACK},
	{NAME_VOLUME, PB__KIND__KIND_VOLUME},   {NAME_NETWORK, PB__KIND__KIND_NETWORK},
	{NAME_SECRET, PB__KIND__KIND_SECRET},   {NAME_CONFIG, PB__KIND__KIND_CONFIG},
	{NAME_NODE, PB__KIND__KIND_NODE},       {NAME_TARGET, PB__KIND__KIND_BACKUP_TARGET},
};

/* The words that commands understand although no table has them. */
static const struct {
	const char *name;
	enum name_kind kind;
} built_in[] = {
	{"bridge", NAME_NETWORK}, {"host", NAME_NETWORK}, {"ingress", NAME_NETWORK},
	{"none", NAME_NETWORK},   {"self", NAME_NODE},    {"cluster", NAME_TARGET},
};

static const char *name_of(Pb__Kind table, const void *object)
{
	const Pb__Node *node = object;

	switch (table) {
	case PB__KIND__KIND_SERVICE:
		return ((const Pb__Service *)object)->spec->name;
	case PB__KIND__KIND_STACK:
		return ((const Pb__Stack *)object)->name;
	case PB__KIND__KIND_VOLUME:
		return ((const Pb__Volume *)object)->spec->name;
	case PB__KIND__KIND_VOLUME_COPY:
		return ((const Pb__VolumeCopy *)object)->name;
	case PB__KIND__KIND_NETWORK:
		return ((const Pb__Network *)object)->spec->name;
	case PB__KIND__KIND_SECRET:
		return ((const Pb__Secret *)object)->spec->name;
	case PB__KIND__KIND_CONFIG:
		return ((const Pb__Config *)object)->spec->name;
	case PB__KIND__KIND_BACKUP_TARGET:
		return ((const Pb__BackupTarget *)object)->spec->name;
	default:
		return node->description != NULL ? node->description->hostname : "";
	}
}

static bool has_object_named(Pb__Kind table, const struct object_list *list, const char *name)
{
	for (size_t i = 0; i < list->n_items; i++)
		if (sw_streq(name_of(table, list->items[i]), name))
			return true;
	return false;
}

/* Leaves *ret empty unless the name is exact. The managers also answer to the beginning of an ID. */
static int fetch_named(struct cli *cli, Pb__Kind table, const char *name, struct object_list *ret,
		       struct sw_error *err)
{
	struct client *c;

	if (cli_get_client(cli, &c, err) != 0 || lookup_by_ref(c, table, name, ret, err) != 0)
		return err->code;
	if (!has_object_named(table, ret, name))
		object_list_fini(ret);
	return 0;
}

/* ---- one name ---- */

static int look_in_tables(struct cli *cli, unsigned kinds, const char *name, bool *ret,
			  struct sw_error *err)
{
	Pb__ListRequest requests[SW_COUNT(tables)];
	struct client_read reads[SW_COUNT(tables)];
	struct object_list found[SW_COUNT(tables)] = {0};
	struct client *c;
	size_t n = 0;

	for (size_t i = 0; i < SW_COUNT(tables); i++) {
		if ((kinds & tables[i].kind) == 0)
			continue;
		requests[n] = (Pb__ListRequest)PB__LIST_REQUEST__INIT;
		requests[n].kind = tables[i].table;
		requests[n].ref = (char *)name;
		reads[n] = (struct client_read){METHOD_List, &requests[n].base, &found[n],
						SW_ENOTFOUND};
		n++;
	}
	int rc = cli_get_client(cli, &c, err) ?: client_read_all(c, reads, n, err);

	for (size_t i = 0; i < n; i++) {
		*ret |= has_object_named(requests[i].kind, &found[i], name);
		object_list_fini(&found[i]);
	}
	/* Either two nodes have the name, or it begins two IDs. The command will say which. */
	*ret |= rc == SW_EINVAL;
	return rc == SW_EINVAL ? 0 : rc;
}

/* A volume that nobody has declared is on record once a task has used it, or else only on a disk. */
static int look_for_data(struct cli *cli, const char *name, bool *ret, struct sw_error *err)
{
	const Pb__VolumesRequest request = PB__VOLUMES_REQUEST__INIT;
	sw_auto(object_list) struct object_list copies = {0};
	sw_automsg Pb__UsageReply *usage = NULL;

	if (cli_fetch_all(cli, PB__KIND__KIND_VOLUME_COPY, &copies, err) != 0)
		return err->code;
	if ((*ret = has_object_named(PB__KIND__KIND_VOLUME_COPY, &copies, name)))
		return 0;
	if (cli_call_rpc(cli, METHOD_Volumes, &request.base, &usage, err) != 0)
		return err->code;
	for (size_t i = 0; i < usage->n_nodes; i++)
		*ret |= volume_find_usage(usage->nodes[i], name) != NULL;
	return 0;
}

/* Takes the result of a call that fails if there is no such thing. */
static int note_presence(int rc, bool *ret)
{
	*ret = rc == 0;
	return rc == SW_ENOTFOUND ? 0 : rc;
}

static int look_on_host(struct cli *cli, const char *name, bool *ret, struct sw_error *err)
{
	Pb__ImageRef request = PB__IMAGE_REF__INIT;
	sw_automsg Pb__ContainersReply *containers = NULL;
	sw_automsg Pb__ImageInspectReply *image = NULL;

	if (cli_is_remote(cli))
		return 0;
	int rc = note_presence(host_list_containers(cli, name, &containers, err), ret);

	if (rc != 0 || *ret)
		return rc;
	request.ref = (char *)name;
	rc = cli_call_rpc(cli, METHOD_ImageInspect, &request.base, &image, err);
	return rc == SW_EINVAL ? 0 : note_presence(rc, ret); /* no image can have such a name */
}

static void survey_on_log_line(const ProtobufCMessage *m, void *arg)
{
	(void)m;
	(void)arg;
}

/* The call asks for no lines, and fails if no node has any. */
static int look_for_logs(struct cli *cli, const char *name, bool *ret, struct sw_error *err)
{
	static const struct client_stream_ops ops = {.on_message = survey_on_log_line};
	Pb__LogsRequest request = PB__LOGS_REQUEST__INIT;

	request.ref = (char *)name;
	request.merged = true;
	int rc = client_call_streaming(cli->client, METHOD_ServiceLogs, &request.base, &ops, NULL,
				       err);

	return note_presence(rc, ret);
}

/* If the target can't be read, the command meets the same error, and reports it. */
static bool has_backups(struct cli *cli, const char *name)
{
	Pb__VolumeBackupRequest request = PB__VOLUME_BACKUP_REQUEST__INIT;
	sw_automsg Pb__VolumeBackupsReply *reply = NULL;
	struct sw_error ignored;

	request.volume = (char *)name;
	request.target = (char *)(cli_shared_value(cli, "from") ?: "");
	request.all_origins = true;
	return cli_call_rpc(cli, METHOD_VolumeBackups, &request.base, &reply, &ignored) == 0 &&
	       reply->n_snapshots > 0;
}

/* Only a command with --since looks into the past. As above, it reports any error itself. */
static bool has_history(struct cli *cli, const char *name)
{
	const char *since = cli_shared_value(cli, "since");
	Pb__HistoryRequest request = PB__HISTORY_REQUEST__INIT;
	sw_automsg Pb__HistoryReply *reply = NULL;
	struct sw_error ignored;

	if (since == NULL ||
	    human_parse_time(since, sw_wall_ms(), &request.since_ms, &ignored) != 0)
		return false;
	request.kind = PB__HISTORY_KIND__HISTORY_SERVICE;
	request.names = (char *[]){(char *)name};
	request.n_names = 1;
	request.max_steps = 1;
	return cli_call_rpc(cli, METHOD_History, &request.base, &reply, &ignored) == 0 &&
	       reply->n_histories > 0;
}

static bool is_built_in(unsigned kinds, const char *name)
{
	for (size_t i = 0; i < SW_COUNT(built_in); i++)
		if ((kinds & built_in[i].kind) != 0 && sw_streq(built_in[i].name, name))
			return true;
	return false;
}

int survey_has_name(struct cli *cli, const struct placeholder *p, const char *name, bool *ret,
		    struct sw_error *err)
{
	*ret = is_built_in(p->kinds, name);
	if (!*ret && (p->kinds & NAME_ON_HOST) != 0 && look_on_host(cli, name, ret, err) != 0)
		return err->code;
	if (!*ret && look_in_tables(cli, p->kinds, name, ret, err) != 0)
		return err->code;
	if (!*ret && (p->kinds & NAME_VOLUME) != 0 && look_for_data(cli, name, ret, err) != 0)
		return err->code;
	if (!*ret && (p->kinds & NAME_LOGS) != 0 && look_for_logs(cli, name, ret, err) != 0)
		return err->code;
	*ret = *ret || ((p->kinds & NAME_BACKUPS) != 0 && has_backups(cli, name));
	*ret = *ret || ((p->kinds & NAME_HISTORY) != 0 && has_history(cli, name));
	return 0;
}

/* ---- services ---- */

static void add_services(const struct object_list *services, bool are_own, struct catalog *c)
{
	for (size_t i = 0; i < services->n_items; i++) {
		const Pb__ServiceSpec *s = ((const Pb__Service *)services->items[i])->spec;
		const char *stack = msg_kv_get(s->labels, s->n_labels, STACK_LABEL);
		const char *container = msg_kv_get(s->labels, s->n_labels, CONTAINER_NAME_LABEL);
		const char *rest = stack != NULL ? sw_skip_prefix(s->name, stack) : NULL;
		const char *key = rest != NULL && *rest == '_' ? rest + 1 : NULL;

		if (key != NULL || !are_own)
			catalog_add(c, (struct catalog_entry){NAME_SERVICE, s->name, (char *)key,
							      (char *)stack, (char *)container,
							      are_own});
	}
}

int survey_replica_owners(struct cli *cli, const char *word, struct catalog *c,
			  struct sw_error *err)
{
	sw_auto(object_list) struct object_list services = {0};
	sw_autofree char *name = sw_strndup(word, strcspn(word, "@"));
	char *dot = strrchr(name, '.');
	int rc;

	/* Compose's names don't show where the project's name ends, so only a list can tell. */
	if (dot != NULL) {
		*dot = 0;
		rc = fetch_named(cli, PB__KIND__KIND_SERVICE, name, &services, err);
	} else {
		rc = cli_fetch_all(cli, PB__KIND__KIND_SERVICE, &services, err);
	}
	add_services(&services, /* are_own */ false, c);
	return rc;
}

int survey_stack(struct cli *cli, const char *stack, struct catalog *c, struct sw_error *err)
{
	sw_auto(object_list) struct object_list stacks = {0}, services = {0};
	int rc = fetch_named(cli, PB__KIND__KIND_STACK, stack, &stacks, err);

	if (rc != 0 || stacks.n_items == 0)
		return rc;
	rc = cli_fetch_filtered(cli, PB__KIND__KIND_SERVICE,
				((const Pb__Stack *)stacks.items[0])->id, 0 /* any service */,
				0 /* any node */, &services, err);
	add_services(&services, /* are_own */ true, c);
	return rc;
}

int survey_has_other_replicas(struct cli *cli, const char *service, uint32_t slot, bool *ret,
			      struct sw_error *err)
{
	sw_auto(object_list) struct object_list services = {0};
	int rc = fetch_named(cli, PB__KIND__KIND_SERVICE, service, &services, err);

	*ret = slot != 1;
	if (rc == 0 && services.n_items > 0) {
		const Pb__ServiceSpec *s = ((const Pb__Service *)services.items[0])->spec;

		*ret |= s->replicas > 1 || s->mode == PB__SERVICE_MODE__GLOBAL ||
			s->mode == PB__SERVICE_MODE__GLOBAL_JOB;
	}
	return rc;
}

/* ---- everything ---- */

static int list_table(struct cli *cli, enum name_kind kind, Pb__Kind table, struct catalog *c,
		      struct sw_error *err)
{
	sw_auto(object_list) struct object_list objects = {0};

	if (cli_fetch_all(cli, table, &objects, err) != 0)
		return err->code;
	if (kind == NAME_SERVICE) {
		add_services(&objects, /* are_own */ false, c);
		return 0;
	}
	for (size_t i = 0; i < objects.n_items; i++) {
		sw_autofree char *name = member_display_name(name_of(table, objects.items[i]));

		if (*name != 0)
			catalog_add(c, (struct catalog_entry){kind, name});
	}
	return 0;
}

static void list_contexts(struct catalog *c)
{
	sw_autostrv char **names = sw_strv_add(context_list_names(), "default");

	for (char **name = names; *name != NULL; name++)
		catalog_add(c, (struct catalog_entry){NAME_CONTEXT, *name});
}

int survey_list(struct cli *cli, unsigned kinds, struct catalog *c, struct sw_error *err)
{
	int rc = 0;

	if ((kinds & NAME_TASK) != 0)
		kinds |= NAME_SERVICE;
	if ((kinds & NAME_CONTEXT) != 0)
		list_contexts(c);
	for (size_t i = 0; rc == 0 && i < SW_COUNT(tables); i++)
		if ((kinds & tables[i].kind) != 0)
			rc = list_table(cli, tables[i].kind, tables[i].table, c, err);
	if (rc == 0 && (kinds & NAME_VOLUME) != 0)
		rc = list_table(cli, NAME_VOLUME, PB__KIND__KIND_VOLUME_COPY, c, err);
	return rc;
}
