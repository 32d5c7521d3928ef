// links: front
// seeds: files tests/apps/*/*/Dockerfile
// seeds: matches tests/data/build*/*.txt ^(?:dockerfile )?((?:FROM|ARG) .+)
// seeds: strings tests/unit/test_dockerfile.c tests/unit/test_dockerfile_checks.c
// words: runtime/builder/front/*.c
// mutations: 8000
/* Fuzzes the Dockerfile parser, and runs the lint checks on every file that parses. */
#include "base/mem.h"
#include "runtime/builder/front/check.h"

#include <stdint.h>

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct bld_dockerfile file = {0};
	struct bld_program program = {0};
	struct bld_warnings warnings = {0};
	struct bld_pos pos = {0};
	struct sw_error err;
	int rc = bld_dockerfile_parse((const char *)p, n, &file, &pos, &err);

	if (rc == 0)
		rc = bld_program_from_dockerfile(&file, &program, &pos, &err);
	if (rc == 0)
		bld_check_dockerfile(&file, &program, &warnings);
	if (rc < 0)
		free(bld_format_diagnostic("Dockerfile", (const char *)p, n, pos, err.msg));
	bld_warnings_fini(&warnings);
	bld_program_fini(&program);
	bld_dockerfile_fini(&file);
	return 0;
}
