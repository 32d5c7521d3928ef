#include "manager/control/image/image_facts.h"

#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "base/utf8.h"
#include "proto/data/access.h"
#include "proto/msg.h"

enum { VOLUMES_MAX = 64, PATH_MAX_BYTES = 512, VERSION_MAX_BYTES = 40 };

static bool is_plain_path(const char *path)
{
	struct sw_error ignored;

	for (const unsigned char *p = (const unsigned char *)path; *p != 0; p++)
		if (*p < ' ' || *p == 127)
			return false;
	return strlen(path) <= PATH_MAX_BYTES && sw_utf8_check(path, "", &ignored) == 0;
}

static bool is_version(const char *text)
{
	size_t len = strspn(text, "0123456789.");

	return len > 0 && len <= VERSION_MAX_BYTES && text[len] == 0;
}

Pb__ImageFacts *image_facts_vet(const Pb__ImageFacts *claimed)
{
	if (claimed == NULL || !claimed->is_known || claimed->n_volumes > VOLUMES_MAX)
		return NULL;
	sw_automsg Pb__ImageFacts *facts = msg_new(&pb__image_facts__descriptor);

	facts->is_known = true;
	for (size_t i = 0; i < claimed->n_volumes; i++) {
		if (!is_plain_path(claimed->volumes[i]))
			return NULL;
		msg_add(&facts->volumes, &facts->n_volumes,
			sw_path_clean_absolute(claimed->volumes[i]));
	}
	if (access_example_is_plain(claimed->user))
		msg_set_str(&facts->user, claimed->user);
	if (is_version(claimed->version) && is_version(claimed->major)) {
		msg_set_str(&facts->version, claimed->version);
		msg_set_str(&facts->major, claimed->major);
	}
	return take_ptr(&facts);
}
