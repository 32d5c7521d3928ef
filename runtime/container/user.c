/*
 * Resolves a container's user and groups to IDs, using the text of the image's /etc/passwd and
 * /etc/group.
 */
#include "runtime/container/user.h"

#include "base/mem.h"
#include "base/str.h"

enum { FIELDS_MAX = 7, LINE_MAX_LEN = 4096, GROUPS_MAX = 1024, ID_MAX = INT32_MAX };

/*
 * Splits each line of a passwd or group file into fields, and passes them to `visit`. Stops when
 * `visit` returns true. Skips lines with fewer than `min_fields` fields.
 */
static void for_each_line(const char *text, int min_fields, bool (*visit)(char **fields, void *ctx),
			  void *ctx)
{
	char line[LINE_MAX_LEN];

	while (*text != 0) {
		size_t line_len = strcspn(text, "\n");
		char *fields[FIELDS_MAX] = {0};
		int n_fields = 0;

		if (line_len < sizeof line && *text != '#') {
			memcpy(line, text, line_len);
			line[line_len] = 0;
			for (char *s = line; s != NULL && n_fields < FIELDS_MAX; n_fields++) {
				fields[n_fields] = s;
				s = strchr(s, ':');
				if (s != NULL)
					*s++ = 0;
			}
			if (n_fields >= min_fields && visit(fields, ctx))
				return;
		}
		text += line_len;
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

/*
 * As in Docker, a number is never looked up as a name. Otherwise, an image could define a user
 * named "1000" with ID 0, and `--user 1000` would run as root.
 */
static bool is_number(const char *s)
{
	return s[strspn(s, "0123456789")] == 0;
}

/* A lookup in the passwd or group file. */
struct lookup {
	const char *name;
	bool by_id;  /* match `id` instead of `name` */
	uint32_t id; /* the user ID to match, or the group ID that match_group found */
	bool found;
	struct rt_user *user; /* filled in by match_passwd and add_if_member */
	char *found_name;     /* the name in the matching passwd line */
};

/*
 * If this passwd line is the one being looked up, fills in the result and returns true. The fields
 * are name:password:uid:gid:comment:home:shell.
 */
static bool match_passwd(char **fields, void *ctx)
{
	struct lookup *lookup = ctx;
	uint32_t uid, gid;

	if (!parse_id(fields[2], &uid) || !parse_id(fields[3], &gid))
		return false;
	if (lookup->by_id ? uid != lookup->id : !sw_streq(fields[0], lookup->name))
		return false;
	lookup->found = true;
	lookup->user->uid = uid;
	lookup->user->gid = gid;
	lookup->found_name = sw_strdup(fields[0]);
	free(lookup->user->home);
	lookup->user->home = sw_strdup(fields[5] != NULL && *fields[5] == '/' ? fields[5] : "/");
	return true;
}

/* Like match_passwd, for a line of the group file. The fields are name:password:gid:members. */
static bool match_group(char **fields, void *ctx)
{
	struct lookup *lookup = ctx;

	if (!sw_streq(fields[0], lookup->name) || !parse_id(fields[2], &lookup->id))
		return false;
	lookup->found = true;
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

/*
 * Adds this line's group to the user's groups if the user is a member. Always returns false, so
 * that every line is visited.
 */
static bool add_if_member(char **fields, void *ctx)
{
	struct lookup *lookup = ctx;
	uint32_t gid;

	if (fields[3] == NULL || !parse_id(fields[2], &gid))
		return false;
	for (char *member = fields[3]; member != NULL;) {
		char *next_member = strchr(member, ',');

		if (next_member != NULL)
			*next_member++ = 0;
		if (sw_streq(member, lookup->name))
			add_group(lookup->user, gid);
		member = next_member;
	}
	return false;
}

static int resolve_group(const char *name, const char *group_text, uint32_t *ret,
			 struct sw_error *err)
{
	struct lookup lookup = {.name = name};

	if (!is_number(name))
		for_each_line(group_text, /* min_fields */ 3, match_group, &lookup);
	if (lookup.found)
		*ret = lookup.id;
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
	struct lookup lookup = {.name = name, .user = u};
	int rc = 0;

	if (!is_number(name))
		for_each_line(passwd_text, /* min_fields */ 4, match_passwd, &lookup);
	if (parse_id(name, &lookup.id)) {
		u->uid = lookup.id;
		u->gid = 0;
		lookup.by_id = true;
		for_each_line(passwd_text, /* min_fields */ 4, match_passwd, &lookup);
	} else if (!lookup.found) {
		return sw_fail(err, SW_EINVAL, "user \"%s\" is not in the image's /etc/passwd",
			       name);
	}
	if (group_name != NULL)
		rc = resolve_group(group_name, group_text, &u->gid, err);
	/*
	 * As in Docker, add the primary group to the supplementary groups. Otherwise, a process
	 * could leave that group by running a setgid program. It could then open files whose
	 * permissions allow everyone except that group.
	 */
	add_group(u, u->gid);
	if (group_name == NULL && lookup.found_name != NULL) {
		struct lookup membership = {.name = lookup.found_name, .user = u};

		for_each_line(group_text, /* min_fields */ 4, add_if_member, &membership);
	}
	free(lookup.found_name);
	for (; rc == 0 && extra_groups != NULL && *extra_groups != NULL; extra_groups++) {
		uint32_t gid;

		rc = resolve_group(*extra_groups, group_text, &gid, err);
		if (rc == 0)
			add_group(u, gid);
	}
	return rc;
}

int rt_user_resolve(const char *user, char *const *extra_groups, const char *passwd_text,
		    const char *group_text, struct rt_user *ret, struct sw_error *err)
{
	struct rt_user u = {.home = sw_strdup("/")};
	sw_autofree char *name = sw_strdup(sw_is_empty(user) ? "0" : user);
	char *group_name = strchr(name, ':');
	int rc;

	if (group_name != NULL)
		*group_name++ = 0;
	rc = resolve_ids(*name != 0 ? name : "0", sw_is_empty(group_name) ? NULL : group_name,
			 extra_groups, passwd_text, group_text, &u, err);
	if (rc < 0) {
		rt_user_fini(&u);
		return rc;
	}
	*ret = u;
	return 0;
}
