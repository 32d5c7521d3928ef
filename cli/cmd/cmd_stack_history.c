/* `stack history`: a stack's generations, and the entries about its data (docs/protocols/undo.md). */
#include "cli/cmd/cmd.h"

#include "base/assert.h"
#include "base/clock.h"
#include "base/id.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/output/human.h"
#include "cli/output/way_back.h"
#include "proto/condition/problems.h"
#include "proto/condition/task.h"
#include "proto/msg.h"
#include "proto/msg_diff.h"
#include "proto/stack_index.h"

#include <inttypes.h>
#include <stdio.h>

/* ---- generations ---- */

static int by_generation_descending(const void *a, const void *b)
{
	const Pb__StackGeneration *x = *(Pb__StackGeneration *const *)a;
	const Pb__StackGeneration *y = *(Pb__StackGeneration *const *)b;

	return (x->generation < y->generation) - (x->generation > y->generation);
}

static bool has_id(const uint64_t *ids, size_t n, uint64_t id)
{
	for (size_t i = 0; i < n; i++)
		if (ids[i] == id)
			return true;
	return false;
}

static void add_change(struct sw_buf *out, const char *stack, const char *verb, const char *name)
{
	const char *rest = sw_skip_prefix(name, stack);

	sw_buf_addf(out, "%s%s %s", out->len > 0 ? ", " : "", verb,
		    rest != NULL && *rest == '_' ? rest + 1 : name);
}

/* Takes a line such as "task.container.env: + A=1", and adds "env" to a list, without the value. */
static void add_changed_field(void *arg, const char *line)
{
	const char *path = sw_skip_prefix(line, "task.") ?: line;
	char ***fields = arg;

	path = sw_skip_prefix(path, "container.") ?: path;
	sw_autofree char *field = sw_strndup(path, strspn(path, "abcdefghijklmnopqrstuvwxyz_"));

	/* Only a deploy that restarts services says what `force_update` is. */
	if (*field != 0 && !sw_streq(field, "force_update") && !sw_strv_has(*fields, field))
		*fields = sw_strv_add(*fields, field);
}

/* A service that a deploy leaves alone is recorded as the managers have it, with names resolved. */
static Pb__ServiceSpec *copy_without_ids(const Pb__ServiceSpec *spec)
{
	Pb__ServiceSpec *s = msg_clone_of(Pb__ServiceSpec, spec);
	const Pb__ContainerSpec *c = s->task != NULL ? s->task->container : NULL;

	for (size_t i = 0; s->task != NULL && i < s->task->n_networks; i++)
		s->task->networks[i]->network_id = 0;
	for (size_t i = 0; c != NULL && i < c->n_secrets; i++)
		c->secrets[i]->object_id = 0;
	for (size_t i = 0; c != NULL && i < c->n_configs; i++)
		c->configs[i]->object_id = 0;
	/* This digest only repeats the one in the image's name. */
	if (s->task != NULL && s->task->placement != NULL &&
	    s->task->placement->image_platforms != NULL)
		msg_set_str(&s->task->placement->image_platforms->digest, "");
	return s;
}

static void describe_changed_service(const Pb__ServiceSpec *old, const Pb__ServiceSpec *s,
				     const char *stack, struct sw_buf *out)
{
	enum { LINES_MAX = 1000, FIELDS_MAX = 4 };
	sw_automsg Pb__ServiceSpec *before = copy_without_ids(old), *after = copy_without_ids(s);
	sw_autostrv char **fields = NULL;

	msg_diff(&pb__service_spec__descriptor, &before->base, &after->base, LINES_MAX,
		 add_changed_field, &fields);
	if (fields == NULL)
		return;
	add_change(out, stack, "changed", s->name);
	for (size_t i = 0; fields[i] != NULL && i <= FIELDS_MAX; i++)
		sw_buf_addf(out, "%s%s", i == 0 ? " (" : ", ", i < FIELDS_MAX ? fields[i] : "…");
	sw_buf_add_char(out, ')');
}

static bool has_same_volume_policies(const Pb__StackSpec *a, const Pb__StackSpec *b)
{
	for (size_t i = 0; i < a->n_volume_policies && i < b->n_volume_policies; i++)
		if (!msg_equal(&a->volume_policies[i]->base, &b->volume_policies[i]->base))
			return false;
	return a->n_volume_policies == b->n_volume_policies;
}

/* A secret or config with new content is a new object, so its ID shows the change. */
static void describe_changes(const Pb__StackGeneration *g, const Pb__StackGeneration *before,
			     const char *stack, struct sw_buf *out)
{
	const Pb__StackSpec *spec = g->spec;
	sw_auto(stack_index) struct stack_index now = stack_index_make(spec),
						earlier = stack_index_make(before->spec);

	for (size_t i = 0; i < spec->n_services; i++) {
		const Pb__ServiceSpec *s = spec->services[i];
		const Pb__ServiceSpec *old = stack_index_find(&earlier, s->name);

		if (old == NULL)
			add_change(out, stack, "added", s->name);
		else
			describe_changed_service(old, s, stack, out);
	}
	for (size_t i = 0; i < before->spec->n_services; i++)
		if (stack_index_find(&now, before->spec->services[i]->name) == NULL)
			add_change(out, stack, "left out", before->spec->services[i]->name);
	for (size_t i = 0; i < spec->n_secrets && i < g->n_secret_ids; i++)
		if (!has_id(before->secret_ids, before->n_secret_ids, g->secret_ids[i]))
			add_change(out, stack, "new secret", spec->secrets[i]->name);
	for (size_t i = 0; i < spec->n_configs && i < g->n_config_ids; i++)
		if (!has_id(before->config_ids, before->n_config_ids, g->config_ids[i]))
			add_change(out, stack, "new config", spec->configs[i]->name);
	if (!has_same_volume_policies(spec, before->spec))
		add_change(out, stack, "changed", "backups or standbys");
	if (out->len == 0)
		sw_buf_add_str(out, "the same services again");
}

static const char *format_commit(const char *commit, char buf[32])
{
	snprintf(buf, 32, "%.12s%s", commit, sw_ends_with(commit, "-dirty") ? "-dirty" : "");
	return buf;
}

static int find_failing_service(struct cli *cli, uint64_t stack_id, bool *ret, struct sw_error *err)
{
	sw_auto(object_list) struct object_list services = {0}, tasks = {0};
	bool has_failing_task = false;
	int rc = cli_fetch_filtered(cli, PB__KIND__KIND_TASK, stack_id, 0 /* any service */,
				    0 /* any node */, &tasks, err);

	*ret = false;
	for (size_t i = 0; i < tasks.n_items; i++)
		has_failing_task |= task_is_failing((const Pb__Task *)tasks.items[i]);
	if (rc == 0 && has_failing_task)
		rc = cli_fetch_filtered(cli, PB__KIND__KIND_SERVICE, stack_id, 0 /* any service */,
					0 /* any node */, &services, err);
	for (size_t i = 0; rc == 0 && i < services.n_items && !*ret; i++) {
		struct condition c =
			cli_judge_service((const Pb__Service *)services.items[i], &tasks);

		*ret = condition_is_down(&c);
	}
	return rc;
}

/* `before` is the next older generation that is still kept, or NULL. */
static json_t *generation_row(const Pb__StackGeneration *g, const Pb__StackGeneration *before,
			      const Pb__Stack *s, bool is_failing)
{
	sw_auto(sw_buf) struct sw_buf changes = SW_BUF_INIT(1 << 20);
	const char *note = g->failed ? "failed" : "";
	char generation_text[24], n_services_text[24], created_ago[48], commit[32];

	if (g->generation == s->generation && g->failed)
		note = "current, failed";
	else if (g->generation == s->generation && s->n_departed > 0)
		note = "current, changed since";
	else if (g->generation == s->generation)
		note = is_failing ? "current, failing" : "current";
	if (before != NULL && before->generation + 1 == g->generation)
		describe_changes(g, before, s->name, &changes);
	for (size_t i = 0; g->generation == s->generation && i < s->n_departed; i++)
		add_change(&changes, s->name, "later changed", s->departed[i]);
	snprintf(generation_text, sizeof generation_text, "%llu",
		 (unsigned long long)g->generation);
	snprintf(n_services_text, sizeof n_services_text, "%zu", g->spec->n_services);
	return json_pack("{ssssssssssssss}", "ID", generation_text, "Services", n_services_text,
			 "Created", human_time_ago(g->created_ms, sw_wall_ms(), created_ago),
			 "Note", note, "By", g->actor, "Commit", format_commit(g->commit, commit),
			 "Changes", sw_buf_str(&changes));
}

/* ---- entries ---- */

struct past {
	Pb__Stack *stack;               /* NULL if the project is not deployed */
	struct object_list generations; /* newest first */
	bool is_failing;
	Pb__StackHistoryReply *entries; /* NULL if none are to be shown */
};

static void past_fini(struct past *p)
{
	msg_free((ProtobufCMessage *)p->stack);
	msg_free((ProtobufCMessage *)p->entries);
	object_list_fini(&p->generations);
}

static size_t count_entries(const struct past *p)
{
	return p->entries != NULL ? p->entries->n_items : 0;
}

static const Pb__StackGeneration *nth_generation(const struct past *p, size_t i)
{
	return i < p->generations.n_items ? (const Pb__StackGeneration *)p->generations.items[i]
					  : NULL;
}

static bool has_generation(const struct past *p, uint64_t id)
{
	for (size_t i = 0; i < p->generations.n_items; i++)
		if (nth_generation(p, i)->id == id)
			return true;
	return false;
}

static void add_entry(json_t *row, const Pb__HistoryItem *item)
{
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(1 << 21);
	const char *changes = json_string_value(json_object_get(row, "Changes"));

	sw_buf_addf(&text, "%s%s%s", changes, *changes != 0 ? "; " : "", item->summary);
	if (*item->obstacle != 0)
		sw_buf_addf(&text, "; can't be undone%s: %s",
			    *item->undo_command != 0 ? " now" : "", item->obstacle);
	json_object_set_new(row, "Changes", json_string(sw_buf_str(&text)));
	json_object_set_new(row, "Data", json_sprintf("d%" PRIu64, item->entry->number));
}

/* If the entry has made a generation, `down` or pruning has removed that since. */
static json_t *entry_row(const Pb__HistoryItem *item)
{
	const Pb__DataChange *e = item->entry;
	bool was_deploy = e->new_generation_id != 0 && e->undoes == 0;
	char created_ago[48];
	json_t *row = json_pack("{ssssssssssssss}", "ID", "", "Services", "", "Created",
				human_time_ago(e->created_ms, sw_wall_ms(), created_ago), "Note",
				"", "By", e->actor, "Commit", "", "Changes",
				was_deploy ? "an earlier deploy" : "");

	add_entry(row, item);
	return row;
}

static json_t *deploy_row(const struct past *p, size_t i)
{
	const Pb__StackGeneration *g = nth_generation(p, i);

	SW_ASSERT(p->stack != NULL); /* a project that is not deployed has no generations */
	json_t *row = generation_row(g, nth_generation(p, i + 1), p->stack, p->is_failing);

	if (p->entries != NULL)
		json_object_set_new(row, "Data", json_string(""));
	for (size_t k = 0; k < count_entries(p); k++)
		if (p->entries->items[k]->entry->new_generation_id == g->id)
			add_entry(row, p->entries->items[k]);
	return row;
}

/* Merges the two lists by time. An entry that has made a generation is in that one's row. */
static json_t *make_rows(const struct past *p)
{
	json_t *rows = json_array();
	size_t next = 0;

	for (size_t k = 0; k < count_entries(p); k++) {
		const Pb__HistoryItem *item = p->entries->items[k];

		if (has_generation(p, item->entry->new_generation_id))
			continue;
		while (next < p->generations.n_items &&
		       nth_generation(p, next)->created_ms > item->entry->created_ms)
			json_array_append_new(rows, deploy_row(p, next++));
		json_array_append_new(rows, entry_row(item));
	}
	while (next < p->generations.n_items)
		json_array_append_new(rows, deploy_row(p, next++));
	return rows;
}

/* ---- the command ---- */

static int fetch_generations(struct cli *cli, struct past *p, struct sw_error *err)
{
	struct object_list *list = &p->generations;

	if (cli_fetch_filtered(cli, PB__KIND__KIND_STACK_GENERATION, p->stack->id,
			       0 /* any service */, 0 /* any node */, list, err) != 0)
		return err->code;
	if (list->n_items > 0)
		qsort(list->items, list->n_items, sizeof *list->items, by_generation_descending);
	return find_failing_service(cli, p->stack->id, &p->is_failing, err);
}

/* A script that was written for the list of generations gets no other rows. */
static bool shows_entries(const struct cli *cli)
{
	bool is_filtered = cli_option_value(cli, "filter") != NULL;

	return cli_flag_is_on(cli, "all") || (cli_prints_for_person(cli) && !is_filtered);
}

static int fetch_past(struct cli *cli, struct past *p, struct sw_error *err)
{
	struct client *c;

	if (cli_get_client(cli, &c, err) != 0)
		return err->code;
	int rc = client_get(c, PB__KIND__KIND_STACK, cli->args[0], &p->stack, err);

	if (rc != 0 && rc != SW_ENOTFOUND)
		return rc;
	const char *name = p->stack != NULL ? p->stack->name : cli->args[0];

	if (shows_entries(cli) && way_back_list(c, name, &p->entries, err) != 0)
		return err->code;
	if (p->stack != NULL)
		return fetch_generations(cli, p, err);
	/* The entries outlive the stack. */
	if (count_entries(p) > 0)
		return 0;
	return cli_check_stack_is_in_scope(cli, name, err) ?: rc;
}

/* A restore or an undo has no entry until it has succeeded. The list is of use without this note. */
static void warn_about_unfinished_change(struct cli *cli, const Pb__Stack *stack)
{
	Pb__Ref request = PB__REF__INIT;
	struct sw_id_text id = sw_id_format(stack->id);
	sw_automsg Pb__ExplainReply *reply = NULL;
	struct sw_error ignored;

	request.ref = id.text;
	if (cli_call_rpc(cli, METHOD_Explain, &request.base, &reply, &ignored) != 0)
		return;
	for (size_t i = 0; i < reply->n_problems; i++) {
		const Pb__Problem *p = reply->problems[i];
		const struct problem_row *row = problem_find_row(p->code);

		if (row != &problem_rows[PROBLEM_DATA_CHANGING] &&
		    row != &problem_rows[PROBLEM_DATA_CHANGE_FAILED])
			continue;
		fprintf(stderr, "%s.", p->title);
		for (size_t k = 0; k < p->n_details; k++)
			fprintf(stderr, " %s", p->details[k]);
		fputc('\n', stderr);
	}
}

int cmd_stack_history(struct cli *cli, struct sw_error *err)
{
	/* The ID field is shown under the header GENERATION. */
	static const char *const headers[] = {"ID", "GENERATION", NULL};
	static const char of_deploys[] = "table {{.ID}}\t{{.Services}}\t{{.Created}}\t{{.Note}}\t"
					 "{{.By}}\t{{.Commit}}\t{{.Changes}}";
	static const char with_entries[] = "table {{.ID}}\t{{.Data}}\t{{.Created}}\t{{.Note}}\t"
					   "{{.By}}\t{{.Commit}}\t{{.Changes}}";
	sw_auto(past) struct past past = {0};

	if (cli_flag_is_on(cli, "all") && cli_flag_is_on(cli, "quiet"))
		return sw_fail(err, SW_EINVAL,
			       "--quiet lists only generations, so it can't be used with --all");
	if (fetch_past(cli, &past, err) != 0)
		return err->code;
	if (past.stack != NULL && shows_entries(cli))
		warn_about_unfinished_change(cli, past.stack);
	sw_autojson json_t *rows = make_rows(&past);
	bool has_data_column = count_entries(&past) > 0 || cli_flag_is_on(cli, "all");

	return cli_print_rows(cli, rows, has_data_column ? with_entries : of_deploys, headers, err);
}
