// links: device
// seeds: samples cdi
// seeds: strings tests/unit/test_cdi.c
// mutations: 8000
/* Fuzzes CDI files, as YAML and as JSON, and the application of their edits. */
#include "runtime/device/cdi.h"
#include "runtime/device/cdi_file.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
	for (int is_yaml = 0; is_yaml < 2; is_yaml++) {
		sw_autojson json_t *file = cdi_file_parse((const char *)data, n, is_yaml, NULL);
		sw_autojson json_t *edits =
			json_pack("[O*]", json_object_get(file, "containerEdits"));
		sw_autojson json_t *config = json_pack("{s{s[]}s[]s{s[]}}", "process", "env",
						       "mounts", "linux", "devices");

		cdi_apply_edits(config, edits);
	}
	return 0;
}
