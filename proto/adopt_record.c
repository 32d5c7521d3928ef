#include "proto/adopt_record.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"

Pb__AdoptRecord *adopt_record_from_config(const Pb__Config *config)
{
	const char *name = sw_skip_prefix(config->spec->name, ADOPT_RECORD_PREFIX);
	sw_automsg Pb__AdoptRecord *r = NULL;

	if (name != NULL)
		r = msg_unpack(&pb__adopt_record__descriptor, config->spec->data.data,
			       config->spec->data.len);
	/* The name of a config's former version has a suffix, so it does not match. */
	if (r == NULL || r->spec == NULL || !sw_streq(r->spec->name, name))
		return NULL;
	return take_ptr(&r);
}

bool adopt_record_has_arrived(const Pb__AdoptRecord *r)
{
	return r->phase == PB__ADOPT_PHASE__ADOPT_MOVED && r->n_awaited == 0;
}

char *adopt_record_list_projects(const Pb__AdoptRecord *r)
{
	struct sw_buf names = SW_BUF_INIT(SIZE_MAX);

	if (r->n_together == 0) /* a record of release 0.3 */
		return sw_strdup(r->spec->name);
	for (size_t i = 0; i < r->n_together; i++)
		sw_buf_addf(&names, "%s%s", i > 0 ? " " : "", r->together[i]);
	return sw_buf_take(&names);
}
