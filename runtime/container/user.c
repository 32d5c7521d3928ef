#include "runtime/container/user.h"

#include "base/mem.h"
#include "base/str.h"

enum { FIELDS_MAX = 7, LINE_MAX_LEN = 4096, GROUPS_MAX = 1024, ID_MAX = INT32_MAX };

/*
 * Splits each line of a passwd or group file into fields, and calls `visit` until it returns true.
 * Skips lines with fewer than `min_fields` fields.
 */
static void for_each_line(const char *text, int min_fields, bool (*visit)(char **field, void *ctx),
			  void *ctx)
{
	char line[LINE_MAX_LEN];

	while (*text != 0) {
		size_t n = strcspn(text, "\n");
		char *field[FIELDS_MAX] = {0};
		int n_fields = 0;

		if (n < sizeof line && *text != '#') {
			memcpy(line, text, n);
			line[n] = 0;
			for (char *s = line; s != NULL && n_fields < FIELDS_MAX; n_fields++) {
				field[n_fields] = s;
				s = strchr(s, ':');
				if (s != NULL)
					*s++ = 0;
			}
			if (n_fields >= min_fields && visit(field, ctx))
				return;
		}
		text += n;
		text += *text == '\n';
	}
}

static bool parse_id(const char *s, uint32_t *ret)
{
	uint64_t id;

	if (!sw_parse_u64(s, ID_MAX, &id))
		return false;
	*ret = (uint32_t)id;
	return true;
}

/* A lookup in the passwd or group file. */
struct lookup {
	const char *name;
	bool by_id;  /* match `id` instead of `name` */
	uint32_t id; /* the ID to match; match_group also stores its result here */
	bool found;
	struct rt_user *user; /* filled in by match_passwd and add_if_member */
	char *found_name;     /* the name in the matching passwd line */
};

/* The fields are name:password:uid:gid:comment:home:shell. */
static bool match_passwd(char **field, void *ctx)
{
	struct lookup *s = ctx;
	uint32_t uid, gid;

	if (!parse_id(field[2], &uid) || !parse_id(field[3], &gid))
		return false;
	if (s->by_id ? uid != s->id : !sw_streq(field[0], s->name))
		return false;
	s->found = true;
	s->user->uid = uid;
	s->user->gid = gid;
	s->found_name = sw_strdup(field[0]);
	free(s->user->home);
	s->user->home = sw_strdup(field[5] != NULL && *field[5] == '/' ? field[5] : "/");
	return true;
}

/* The fields are name:password:gid:members. */
static bool match_group(char **field, void *ctx)
{
	struct lookup *s = ctx;

	if (!sw_streq(field[0], s->name) || !parse_id(field[2], &s->id))
		return false;
	s->found = true;
	return true;
}

static void add_group(struct rt_user *u, uint32_t gid)
{
	for (size_t i = 0; i < u->n_groups; i++)
		if (u->groups[i] == gid)
			return;
	if (u->n_groups >= GROUPS_MAX)
		return;
	u->groups = sw_realloc(u->groups, (u->n_groups + 1) * sizeof *u->groups);
	u->groups[u->n_groups++] = gid;
}

/* Adds the group if it lists the user as a member. */
static bool add_if_member(char **field, void *ctx)
{
	struct lookup *s = ctx;
	uint32_t gid;

	if (field[3] == NULL || !parse_id(field[2], &gid))
		return false;
	for (char *member = field[3]; member != NULL;) {
		char *end = strchr(member, ',');

		if (end != NULL)
			*end++ = 0;
		if (sw_streq(member, s->name))
			add_group(s->user, gid);
		member = end;
	}
	return false;
}

static int resolve_group(const char *name, const char *group_text, uint32_t *ret,
			 struct sw_error *err)
{
	struct lookup s = {.name = name};

	for_each_line(group_text, 3, match_group, &s);
	if (s.found)
		*ret = s.id;
	else if (!parse_id(name, ret))
		return sw_fail(err, SW_EINVAL, "group \"%s\" is not in the image's /etc/group",
			       name);
	return 0;
}

void rt_user_fini(struct rt_user *u)
{
	free(u->groups);
	free(u->home);
	*u = (struct rt_user){0};
}

static int resolve_ids(const char *name, const char *group_name, char *const *extra_groups,
		       const char *passwd_text, const char *group_text, struct rt_user *u,
		       struct sw_error *err)
{
	struct lookup s = {.name = name, .user = u};
	int rc = 0;

	/* As in Docker, even a numeric user is first looked up by name, and only then by ID. */
	for_each_line(passwd_text, 4, match_passwd, &s);
	if (!s.found && parse_id(name, &s.id)) {
		u->uid = s.id;
		u->gid = 0;
		s.by_id = true;
		for_each_line(passwd_text, 4, match_passwd, &s);
	} else if (!s.found) {
		return sw_fail(err, SW_EINVAL, "user \"%s\" is not in the image's /etc/passwd",
			       name);
	}
	if (group_name != NULL) {
		rc = resolve_group(group_name, group_text, &u->gid, err);
	} else if (s.found_name != NULL) {
		struct lookup membership = {.name = s.found_name, .user = u};

		for_each_line(group_text, 4, add_if_member, &membership);
	}
	free(s.found_name);
	for (; rc == 0 && extra_groups != NULL && *extra_groups != NULL; extra_groups++) {
		uint32_t gid;

		rc = resolve_group(*extra_groups, group_text, &gid, err);
		if (rc == 0)
			add_group(u, gid);
	}
	return rc;
}

int rt_user_resolve(const char *user, char *const *extra_groups, const char *passwd,
		    const char *group, struct rt_user *ret, struct sw_error *err)
{
	struct rt_user u = {.home = sw_strdup("/")};
	sw_autofree char *name = sw_strdup(sw_is_empty(user) ? "0" : user);
	char *colon = strchr(name, ':');
	int rc;

	if (colon != NULL)
		*colon++ = 0;
	rc = resolve_ids(*name != 0 ? name : "0", sw_is_empty(colon) ? NULL : colon, extra_groups,
			 passwd, group, &u, err);
	if (rc < 0) {
		rt_user_fini(&u);
		return rc;
	}
	*ret = u;
	return 0;
}
