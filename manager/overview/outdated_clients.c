/* Names the keys whose client the next release would refuse (manager/control/operator/clients.h). */
#include "base/str.h"
#include "manager/overview/survey.h"
#include "proto/format_version.h"
#include "proto/operator/client_release.h"
#include "proto/operator/operator.h"

static bool has_outdated_client(const struct overview_context *context, const Pb__Operator *key)
{
	bool is_asking = context->current_key != NULL && sw_streq(context->current_key, key->name);

	return key->client_release != 0 && key->client_release < newest_supported_format &&
	       !is_asking && operator_access_ends_ms(key) > context->now_ms;
}

void survey_outdated_clients(struct survey *sv)
{
	struct store_iter it = {0};
	Pb__Problem *p = NULL;
	size_t n_keys = 0;

	if (!survey_has_cluster(sv))
		return;
	for (const struct store_object *o;
	     (o = store_next(sv->store, PB__KIND__KIND_OPERATOR, &it)) != NULL;) {
		const Pb__Operator *key = (const Pb__Operator *)o;

		if (!has_outdated_client(sv->context, key))
			continue;
		p = p
			    ?: problem_new(&problem_rows[PROBLEM_OUTDATED_CLIENT],
					   &(struct problem_words){0});
		if (n_keys++ < PROBLEM_NAMES_MAX)
			problem_add_detail(p, "The key %s was last used by swarmctl %s, which %s.",
					   key->name, format_version_text(key->client_release).text,
					   key->client_release < oldest_supported_format
						   ? "is refused"
						   : "the next release will refuse");
	}
	if (p == NULL)
		return;
	if (n_keys > PROBLEM_NAMES_MAX)
		problem_add_detail(p, "The same holds for %zu more keys.",
				   n_keys - PROBLEM_NAMES_MAX);
	problem_add_detail(p, "Where such a key is used, run: " CLIENT_GET_COMMAND);
	survey_add(sv, p);
}
