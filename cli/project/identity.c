#include "cli/project/identity.h"

#include "base/assert.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/portable.h"
#include "base/str.h"
#include "cli/compose/compose.h"
#include "proto/msg.h"

#include <ctype.h>
#include <stdlib.h>
#include <unistd.h>

enum { CHECKOUTS_MAX = 16, GIT_FILE_MAX_BYTES = 1 << 20 };
/* A service with the same image stays the same one while fewer of its aspects than this differ. */
enum { UNLIKE_ASPECTS = 3 };

/* ---- this directory ---- */

/* Returns the path that the file's first line gives after `prefix`, or NULL. */
static char *read_pointer(const char *dir, const char *file, const char *prefix)
{
	sw_autofree char *path = sw_path_resolve(dir, file), *text = NULL;

	if (sw_read_file(path, GIT_FILE_MAX_BYTES, &text, NULL, NULL) != 0 ||
	    sw_skip_prefix(text, prefix) == NULL)
		return NULL;
	text[strcspn(text, "\r\n")] = 0;
	return sw_path_resolve(dir, text + strlen(prefix));
}

/* "git@host:Acme/Shop.git" and "https://user:token@host/acme/shop" both give "acme/shop". */
static char *shorten_url(char *url)
{
	char *start, *end = url + strlen(url);
	int n_separators = 0;

	while (end > url && (end[-1] == '/' || isspace((unsigned char)end[-1])))
		*--end = 0;
	if (sw_ends_with(url, ".git"))
		*(end -= strlen(".git")) = 0;
	while (end > url && end[-1] == '/')
		*--end = 0;
	for (start = end; start > url && start[-1] != '@'; start--) {
		if (strchr("/:", start[-1]) != NULL && ++n_separators == 2)
			break;
		start[-1] = start[-1] == ':' ? '/' : (char)tolower((unsigned char)start[-1]);
	}
	return sw_strdup(start);
}

/* In a submodule or a second work tree, ".git" is a file that leads to the repository. */
static char *read_origin(const char *top)
{
	sw_autofree char *git_dir =
		read_pointer(top, ".git", "gitdir: ") ?: sw_path_resolve(top, ".git");
	sw_autofree char *common_dir = read_pointer(git_dir, "commondir", "");
	sw_autofree char *path = sw_path_resolve(common_dir ?: git_dir, "config"), *text = NULL;
	sw_autostrv char **lines = NULL;
	bool is_in_origin = false;

	if (sw_read_file(path, GIT_FILE_MAX_BYTES, &text, NULL, NULL) == 0)
		lines = sw_strv_split(text, '\n');
	for (size_t i = 0; lines != NULL && lines[i] != NULL; i++) {
		char *line = lines[i] + strspn(lines[i], " \t");

		if (*line == '[')
			is_in_origin = sw_skip_prefix(line, "[remote \"origin\"]") != NULL;
		else if (is_in_origin && sw_skip_prefix(line, "url") != NULL)
			return shorten_url(line + strlen("url") +
					   strspn(line + strlen("url"), " \t="));
	}
	return NULL;
}

Pb__ProjectCheckout *identity_describe_checkout(const char *directory)
{
	Pb__ProjectCheckout *c = msg_new(&pb__project_checkout__descriptor);
	sw_autofree char *top = sw_strdup(directory);
	char host[256] = "";

	(void)gethostname(host, sizeof host - 1);
	msg_set_str(&c->host, host);
	msg_set_str(&c->directory, directory);
	for (char *slash; (slash = strrchr(top, '/')) != NULL; *slash = 0) {
		sw_autofree char *git = sw_asprintf("%s/.git", top), *origin = NULL;

		if (!sw_path_exists(git))
			continue;
		origin = read_origin(top);
		msg_set_str(&c->repository, origin);
		msg_set_str(&c->subdirectory, directory + strlen(top));
		break;
	}
	return c;
}

/* ---- comparing ---- */

static bool is_same_service(const Pb__ProjectService *a, const Pb__ProjectService *b)
{
	size_t n_unlike = 0;

	for (size_t i = 0; i < a->n_aspects && i < b->n_aspects && i < ASPECT_CONTAINER_NAME; i++)
		n_unlike += a->aspects[i] != b->aspects[i];
	return sw_streq(a->image, b->image) && n_unlike < UNLIKE_ASPECTS;
}

bool identity_has_similar_services(const Pb__ProjectIdentity *a, const Pb__ProjectIdentity *b)
{
	size_t n_common = 0, n_same = 0;
	size_t n_most = a->n_services > b->n_services ? a->n_services : b->n_services;

	for (size_t i = 0; i < a->n_services; i++)
		for (size_t k = 0; k < b->n_services; k++)
			if (sw_streq(a->services[i]->name, b->services[k]->name)) {
				n_common++;
				n_same += is_same_service(a->services[i], b->services[k]);
			}
	/* An edit adds services or removes some. If each side has its own, they must be few. */
	if (n_common < a->n_services && n_common < b->n_services && 3 * n_common < 2 * n_most)
		return false;
	return 2 * n_same > n_common;
}

bool identity_has_the_same_services(const Pb__ProjectIdentity *a, const Pb__ProjectIdentity *b)
{
	size_t n_most = a->n_services > b->n_services ? a->n_services : b->n_services;
	size_t n_common = 0;

	for (size_t i = 0; i < a->n_services; i++)
		for (size_t k = 0; k < b->n_services; k++)
			n_common += sw_streq(a->services[i]->name, b->services[k]->name);
	/* A larger project may gain or lose a service along with its name. */
	return 4 * n_common >= 3 * n_most && identity_has_similar_services(a, b);
}

bool identity_shares_a_service(const Pb__ProjectIdentity *a, const Pb__ProjectIdentity *b)
{
	for (size_t i = 0; i < a->n_services; i++)
		for (size_t k = 0; k < b->n_services; k++) {
			const Pb__ProjectService *x = a->services[i], *y = b->services[k];
			bool has_same_image = *x->image != 0 && sw_streq(x->image, y->image);

			if (has_same_image || sw_streq(x->name, y->name))
				return true;
		}
	return false;
}

static uint32_t container_name_hash(const Pb__ProjectService *s)
{
	return s->n_aspects > ASPECT_CONTAINER_NAME ? s->aspects[ASPECT_CONTAINER_NAME] : 0;
}

/* People who copy a file for a second project change these names to keep the two apart. */
static bool has_other_container_names(const Pb__ProjectIdentity *a, const Pb__ProjectIdentity *b)
{
	size_t n_named = 0, n_other = 0;

	for (size_t i = 0; i < a->n_services; i++)
		for (size_t k = 0; k < b->n_services; k++) {
			uint32_t in_a = container_name_hash(a->services[i]);
			uint32_t in_b = container_name_hash(b->services[k]);

			if (in_a == 0 || in_b == 0 ||
			    !sw_streq(a->services[i]->name, b->services[k]->name))
				continue;
			n_named++;
			n_other += in_a != in_b;
		}
	return 2 * n_other > n_named;
}

static bool is_same_directory(const Pb__ProjectCheckout *a, const Pb__ProjectCheckout *b)
{
	return sw_streq(a->host, b->host) && sw_streq(a->directory, b->directory);
}

bool identity_has_directory_of(const Pb__ProjectIdentity *known, const Pb__ProjectIdentity *here)
{
	SW_ASSERT(here->n_checkouts == 1);
	for (size_t i = 0; i < known->n_checkouts; i++)
		if (is_same_directory(known->checkouts[i], here->checkouts[0]))
			return true;
	return false;
}

enum identity_verdict identity_compare(const Pb__ProjectIdentity *known,
				       const Pb__ProjectIdentity *here)
{
	const Pb__ProjectCheckout *c;
	bool has_other_origin = false, may_be_fork = false;

	SW_ASSERT(here->n_checkouts == 1);
	c = here->checkouts[0];
	for (size_t i = 0; i < known->n_checkouts; i++) {
		const Pb__ProjectCheckout *other = known->checkouts[i];
		bool is_same_part = sw_streq(c->subdirectory, other->subdirectory);

		if (is_same_directory(c, other))
			return IDENTITY_SAME;
		if (*c->repository == 0 || *other->repository == 0)
			continue;
		if (is_same_part && sw_streq(c->repository, other->repository))
			return IDENTITY_SAME;
		if (is_same_part &&
		    sw_streq(sw_basename(c->repository), sw_basename(other->repository)))
			may_be_fork = true;
		else
			has_other_origin = true;
	}
	if ((has_other_origin && !may_be_fork) || !identity_has_similar_services(known, here) ||
	    has_other_container_names(known, here))
		return IDENTITY_OTHER;
	return IDENTITY_SIMILAR;
}

Pb__ProjectIdentity *identity_merge(const Pb__ProjectIdentity *known,
				    const Pb__ProjectIdentity *here)
{
	Pb__ProjectIdentity *merged = msg_clone_of(Pb__ProjectIdentity, here);
	Pb__ProjectCheckout *own;

	SW_ASSERT(here->n_checkouts == 1);
	if (known == NULL || known->n_checkouts == 0)
		return merged;
	own = merged->checkouts[--merged->n_checkouts];
	if (!is_same_directory(known->checkouts[0], own)) {
		merged->uid = known->uid;
		merged->gid = known->gid;
	}
	for (size_t i = 0; i < known->n_checkouts; i++) {
		bool is_own = own != NULL && is_same_directory(known->checkouts[i], own);

		msg_add(&merged->checkouts, &merged->n_checkouts,
			is_own ? take_ptr(&own) : msg_clone(&known->checkouts[i]->base));
	}
	if (own != NULL)
		msg_add(&merged->checkouts, &merged->n_checkouts, own);
	if (merged->n_checkouts > CHECKOUTS_MAX) { /* the first stays, since it gives the owner */
		msg_free(&merged->checkouts[1]->base);
		memmove(merged->checkouts + 1, merged->checkouts + 2,
			(--merged->n_checkouts - 1) * sizeof(Pb__ProjectCheckout *));
	}
	return merged;
}
