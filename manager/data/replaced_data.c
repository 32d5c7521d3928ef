#include "manager/data/replaced_data.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/data/internal.h"
#include "proto/data/volume_group.h"

void replaced_data_judge(struct data_review *r, const Pb__VolumeCopy *from, const char *to,
			 uint64_t service_id, uint32_t slot)
{
	const Pb__Service *s = store_tx_get(r->tx, PB__KIND__KIND_SERVICE, service_id);
	const Pb__VolumeCopy *replaced = copies_find_for_slot(r->tx, to, service_id, slot)
						 ?: copies_next(r->tx, to, &(struct copy_iter){0});

	/* Another carry of this transaction may have just made the record. */
	bool is_stored =
		replaced != NULL && store_get(store_tx_get_store(r->tx), PB__KIND__KIND_VOLUME_COPY,
					      replaced->id) != NULL;

	if (s == NULL || !is_stored || !review_copy_is_written(r, replaced))
		return;
	sw_autofree char *original = member_display_name(from->name);
	sw_autofree char *destination = member_display_name(to);
	struct risk risk = {PB__RISK_KIND__RISK_REPLACES_DATA, s->spec->name, to,
			    replaced->node_id};

	risk.owned_text = sw_asprintf(
		"service %s has written to \"%s\", and a copy of \"%s\" replaces those files",
		s->spec->name, destination, original);
	risk.owned_advice = sw_strdup("to continue with those files, deploy without --carry and "
				      "--carry-data. Otherwise they are set aside as kept data");
	review_add_risk(r, risk);
}
