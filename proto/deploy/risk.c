#include "proto/deploy/risk.h"

#include "base/mem.h"

const char *risk_code(Pb__RiskKind kind)
{
	static const char *const codes[] = {
		[PB__RISK_KIND__RISK_UNKNOWN] = "unknown",
		[PB__RISK_KIND__RISK_HIDDEN_DATA] = "hidden-data",
		[PB__RISK_KIND__RISK_SECOND_WRITER] = "second-writer",
		[PB__RISK_KIND__RISK_MAJOR_VERSION] = "major-version",
		[PB__RISK_KIND__RISK_MISSING_FILE] = "missing-file",
		[PB__RISK_KIND__RISK_NEWER_BACKUP] = "newer-backup",
		[PB__RISK_KIND__RISK_REPLACES_DATA] = "replaces-data",
	};

	/* A later release may know more kinds. */
	return codes[(size_t)kind < SW_COUNT(codes) ? kind : PB__RISK_KIND__RISK_UNKNOWN];
}
