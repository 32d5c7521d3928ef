// links: image
// seeds: samples image_documents
// seeds: matches tests/data/builder/*.txt ^ +(\{".+)
// words: runtime/image/manifest.c
// mutations: 8000
/* Fuzzes the parsers for an image's JSON documents, which may come from a hostile registry. */
#include "base/mem.h"
#include "runtime/image/manifest.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct img_platform host = img_platform_host();
	struct img_index index;
	struct img_manifest manifest;
	struct img_config config;
	struct img_descriptor desc;
	struct sw_error err;

	(void)img_is_index(NULL, p, n);
	if (img_index_parse(p, n, &index, &err) == 0) {
		(void)img_index_choose_manifest(&index, &host);
		img_index_fini(&index);
	}
	if (img_manifest_parse(p, n, &manifest, &err) == 0)
		img_manifest_fini(&manifest);
	if (img_config_parse(p, n, &config, &err) == 0)
		img_config_fini(&config);
	if (img_descriptor_parse(p, n, &desc, &err) == 0)
		img_descriptor_fini(&desc);
	return 0;
}
