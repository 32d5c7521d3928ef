#include "proto/container/device_request.h"

#include "base/buf.h"
#include "base/str.h"
#include "proto/generic_resources.h"
#include "proto/msg.h"

#include <ctype.h>

enum { LIST_MAX_BYTES = 64 << 10 };

void device_request_fini(struct device_request *r)
{
	sw_strv_free(r->capabilities);
	sw_strv_free(r->ids);
}

bool device_is_cdi_kind(const char *kind)
{
	return strchr(kind, '/') != NULL;
}

const char *device_class_of(const char *kind)
{
	const char *slash = strchr(kind, '/');

	return slash != NULL ? slash + 1 : kind;
}

/* Returns the text after a word and the character `end`, or NULL. */
static const char *skip_word(const char *text, const char *punctuation, char end)
{
	if (text == NULL || !isalnum((unsigned char)*text))
		return NULL;
	while (*text != 0 && (isalnum((unsigned char)*text) || strchr(punctuation, *text) != NULL))
		text++;
	return *text == end ? text + 1 : NULL;
}

bool device_is_cdi_name(const char *text)
{
	return skip_word(skip_word(skip_word(text, "_.-", '/'), "_.-", '='), "_.-:", 0) != NULL;
}

/* Reserves the devices in the string vector `names`, or if there are none, `count` devices. */
static void reserve(Pb__TaskSpec *task, const char *kind, char *const *names, int64_t count)
{
	Pb__GenericResource *g = msg_new(&pb__generic_resource__descriptor);

	msg_set_str(&g->kind, kind);
	g->all = names != NULL ? sw_strv_has(names, "all") : count <= 0;
	for (; !g->all && names != NULL && *names != NULL; names++)
		msg_add_str(&g->names, &g->n_names, *names);
	g->amount = g->all ? 1 : g->n_names ?: (uint64_t)count;
	task->reservations = task->reservations ?: msg_new(&pb__resources__descriptor);
	msg_add(&task->reservations->generic, &task->reservations->n_generic, g);
}

void device_reserve_by_cdi_name(const char *text, Pb__TaskSpec *task)
{
	sw_autostrv char **parts = sw_strv_split(text, '=');

	reserve(task, parts[0], parts + 1, DEVICE_COUNT_UNSET);
}

/* NVIDIA's capabilities select libraries, and a CDI file always brings them all. */
static int find_class(char *const *capabilities, const char **ret, struct sw_error *err)
{
	static char *const libraries[] = {"all", "compat32", "compute", "display", "graphics",
					  "ngx", "utility",  "video",   NULL};
	const char *class = NULL;

	for (char *const *word = capabilities; word != NULL && *word != NULL; word++) {
		if (sw_strv_has(libraries, *word) || sw_skip_prefix(*word, "nvidia") != NULL)
			continue;
		if (skip_word(*word, "_.-", 0) == NULL)
			return sw_fail(err, SW_EINVAL,
				       "capability \"%.40s\": expected a word such as gpu", *word);
		if (class != NULL && !sw_streq(class, *word))
			return sw_fail(err, SW_EINVAL,
				       "the capabilities name two classes of devices, %.40s and "
				       "%.40s; request each separately",
				       class, *word);
		class = *word;
	}
	*ret = class ?: "gpu";
	return 0;
}

static int reserve_cdi_names(char *const *ids, Pb__TaskSpec *task, struct sw_error *err)
{
	if (ids == NULL)
		return sw_fail(err, SW_EINVAL,
			       "the driver cdi needs device IDs, such as nvidia.com/gpu=0");
	for (; *ids != NULL; ids++) {
		if (!device_is_cdi_name(*ids))
			return sw_fail(
				err, SW_EINVAL,
				"device ID \"%.60s\": expected a form such as nvidia.com/gpu=0",
				*ids);
		device_reserve_by_cdi_name(*ids, task);
	}
	return 0;
}

/* NVIDIA's tools also take several IDs in one, as in "0,1". */
static char **split_ids(char *const *ids)
{
	char **names = NULL;

	for (; ids != NULL && *ids != NULL; ids++) {
		sw_autofree char *copy = sw_strdup(*ids);

		for (char *rest = copy, *name; (name = strsep(&rest, ", ")) != NULL;)
			if (*name != 0)
				names = sw_strv_add(names, name);
	}
	return names;
}

int device_request_reserve(const struct device_request *r, Pb__TaskSpec *task, struct sw_error *err)
{
	static char *const vendors[] = {"nvidia", "amd", "intel", NULL};
	const char *driver = r->driver ?: "", *class = "";
	sw_autostrv char **names = split_ids(r->ids);
	sw_autofree char *kind = NULL;

	if (r->count < DEVICE_COUNT_ALL || r->count > GENERIC_RESOURCES_MAX)
		return sw_fail(err, SW_EINVAL, "the count must be from 1 to %d, or all",
			       GENERIC_RESOURCES_MAX);
	if (r->ids != NULL && r->count != DEVICE_COUNT_UNSET)
		return sw_fail(err, SW_EINVAL, "a count can't be combined with device IDs");
	if (r->ids != NULL && names == NULL)
		return sw_fail(err, SW_EINVAL, "the device IDs are empty");
	if (sw_streq(driver, "cdi"))
		return reserve_cdi_names(names, task, err);
	if (find_class(r->capabilities, &class, err) != 0)
		return SW_EINVAL;
	if (*driver == 0)
		kind = sw_strdup(class);
	else if (sw_strv_has(vendors, driver))
		kind = sw_asprintf("%s.com/%s", driver, class);
	else if (strchr(driver, '.') != NULL)
		kind = sw_asprintf("%s/%s", driver, class);
	else
		return sw_fail(err, SW_EINVAL,
			       "unknown driver \"%.60s\"; expected nvidia, amd, intel, cdi or a "
			       "vendor's domain",
			       driver);
	reserve(task, kind, names, r->count);
	return 0;
}

void device_reserve_for_nvidia_runtime(const char *visible, Pb__TaskSpec *task)
{
	sw_autostrv char **names = NULL;

	for (size_t i = 0; task->reservations != NULL && i < task->reservations->n_generic; i++)
		if (sw_streq(device_class_of(task->reservations->generic[i]->kind), "gpu"))
			return;
	if (sw_streq(visible, "none") || sw_streq(visible, "void"))
		return;
	names = split_ids((char *[]){(char *)visible, NULL});
	for (char **name = names; name != NULL && *name != NULL; name++) {
		if (device_is_cdi_name(*name))
			device_reserve_by_cdi_name(*name, task);
		else
			reserve(task, "nvidia.com/gpu", (char *[]){*name, NULL},
				DEVICE_COUNT_UNSET);
	}
}

char *device_list_of_task(const Pb__Task *t)
{
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(LIST_MAX_BYTES);

	for (size_t i = 0; i < t->n_generic_resources; i++) {
		const Pb__GenericResource *g = t->generic_resources[i];

		sw_buf_addf(&b, "%s%s=%s", i > 0 ? ", " : "", g->kind, g->value);
		if (*g->value == 0)
			sw_buf_addf(&b, "%llu", (unsigned long long)g->amount);
	}
	return sw_strdup(sw_buf_str(&b));
}
