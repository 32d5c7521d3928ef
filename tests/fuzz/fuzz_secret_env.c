// links: proto base
// seeds: strings tests/unit/test_secret_env.c tests/unit/test_dotenv.c
// words: base/dotenv.c base/interpolate.c
// mutations: 8000
/*
 * Fuzzes the content of a secret that becomes variables, as an env file and as a single value. Managers
 * and agents both parse it. Whatever they accept, a container must be able to start with.
 */
#include "base/assert.h"
#include "base/dotenv.h"
#include "base/mem.h"
#include "proto/container/secret_env.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

static void try_as(const char *variable, const Pb__SecretSpec *secret)
{
	sw_auto(secret_env) struct secret_env env = {0};
	Pb__FileRef ref = PB__FILE_REF__INIT;
	struct sw_error err;

	ref.as_env = true;
	ref.variable = (char *)variable;
	if (secret_env_add(&env, &ref, secret, &err) != 0)
		return;
	for (size_t i = 0; i < env.values.n_entries; i++) {
		const struct sw_strmap_entry *e = &env.values.entries[i];

		SW_ASSERT(dotenv_is_name(e->key));
		SW_ASSERT(dotenv_check_variable(e->key, e->value, &err) == 0);
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	Pb__SecretSpec secret = PB__SECRET_SPEC__INIT;

	secret.data = (ProtobufCBinaryData){n, (uint8_t *)p};
	try_as("", &secret);
	try_as("KEY", &secret);
	return 0;
}
