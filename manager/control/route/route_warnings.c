#include "manager/control/route/route_warnings.h"

#include "manager/control/internal.h"
#include "manager/http/side_effects.h"

void route_warnings_add(const struct control *c, const struct store_tx *tx,
			const uint64_t *service_ids, size_t n_services, char ***warnings,
			size_t *n_warnings)
{
	bool hides_neighbors = c->writer != NULL && c->writer->is_scoped;

	http_add_warnings(tx, service_ids, n_services, warnings, n_warnings);
	side_effects_add_warnings(tx, hides_neighbors, warnings, n_warnings);
}
