#include "cli/backup/credentials.h"

#include "base/buf.h"
#include "base/dotenv.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"

#include <string.h>

enum { TEXT_MAX_BYTES = 1 << 20 };

/* A file with neither key is valid, since a server may have a role that gives it access. */
static int check_pair(const struct sw_strmap *variables, struct sw_error *err)
{
	static const char *const names[] = {"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"};
	bool has_id = !sw_is_empty(sw_strmap_get(variables, names[0]));
	bool has_secret = !sw_is_empty(sw_strmap_get(variables, names[1]));

	if (has_id == has_secret)
		return 0;
	return sw_fail(err, SW_EINVAL, "the file has %s, but no %s", names[has_secret],
		       names[has_id]);
}

int credentials_parse(const char *text, Pb__BackupTargetSpec *spec, struct sw_error *err)
{
	struct sw_strmap variables = {0};
	struct dotenv_position position = {0};

	if (*text == 0)
		return sw_fail(err, SW_EINVAL,
			       "the file is empty: expected AWS_ACCESS_KEY_ID=… and "
			       "AWS_SECRET_ACCESS_KEY=…");
	int rc = dotenv_parse_literally(text, &variables, &position, err) != 0
			 ? sw_wrap(err, "line %u", position.line)
			 : check_pair(&variables, err);

	for (size_t i = 0; rc == 0 && i < variables.n_entries; i++)
		msg_add(&spec->env, &spec->n_env,
			sw_asprintf("%s=%s", variables.entries[i].key,
				    (const char *)variables.entries[i].value));
	sw_strmap_fini(&variables, free);
	return rc;
}

/* There are no escapes, so a value with both kinds of quote was read without any around it. */
static const char *choose_quote(const char *value)
{
	if (strchr(value, '\'') == NULL)
		return "'";
	return strchr(value, '"') == NULL ? "\"" : "";
}

char *credentials_format(const Pb__BackupTargetSpec *spec)
{
	struct sw_buf text = SW_BUF_INIT(TEXT_MAX_BYTES);

	for (size_t i = 0; i < spec->n_env; i++) {
		const char *value = strchr(spec->env[i], '=') + 1, *quote = choose_quote(value);

		sw_buf_addf(&text, "%.*s%s%s%s\n", (int)(value - spec->env[i]), spec->env[i], quote,
			    value, quote);
	}
	return text.len > 0 ? sw_buf_take(&text) : sw_strdup("");
}
