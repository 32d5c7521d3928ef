/* The project's file, and the edits that are made to it. */
#include "tests/sim/risk_sim.h"

#include "base/str.h"
#include "proto/data/project_mount.h"

static const char *const paths[MOUNTS_MAX] = {"db/data", "db", "files"};

/* Each program has paths of its own, or else nobody could tell a rename from a removal and an addition. */
static const char *path_of(unsigned program, size_t mount, char path[NAME_SIZE])
{
	snprintf(path, NAME_SIZE, "/p%u/%s", program, paths[mount]);
	return path;
}

/* An image is "appPROGRAM:RELEASE". Release 0 has no VOLUME, and release 2 moves that of release 1 up. */
const char *image_volume(const char *image, char path[NAME_SIZE])
{
	char *colon;
	unsigned long program = strtoul(image + strlen("app"), &colon, 10);
	unsigned long release = strtoul(colon + 1, NULL, 10);

	return release != 0 ? path_of((unsigned)program, release - 1, path) : NULL;
}

static void add_mount(struct sw_buf *b, const char *stack, const struct file_mount *m,
		      const char *path)
{
	sw_buf_addf(b, "mounts { target: \"%s\" ", path);
	if (m->source == SOURCE_VOLUME)
		sw_buf_addf(b, "type: MOUNT_VOLUME source: %s_v%u ", stack, m->number);
	else if (m->source == SOURCE_FOLDER)
		sw_buf_addf(b,
			    "type: MOUNT_BIND source: \"" PROJECTS_DIR "/%s/files/f%u\" "
			    "create_host_path: true project { shared: true } ",
			    stack, m->number);
	else
		sw_buf_addf(b, "type: %s ",
			    m->source == SOURCE_TMPFS ? "MOUNT_TMPFS" : "MOUNT_VOLUME");
	if (m->source == SOURCE_VOLUME && m->is_read_only)
		sw_buf_add_str(b, "read_only: true ");
	if (m->source == SOURCE_VOLUME && m->is_cache)
		sw_buf_add_str(b, "cache: true ");
	sw_buf_add_str(b, "} ");
}

static void add_service(struct sw_buf *b, const struct project *p, const char *stack, unsigned i)
{
	const struct role *r = &p->roles[i];
	char path[NAME_SIZE];

	sw_buf_addf(b, "services { name: %s_s%u replicas: %u update { monitor_ms: 1 } ", stack,
		    r->name, r->replicas);
	if (!p->has_stack_rules)
		sw_buf_add_str(b, "labels { key: \"swarm.anonymous-volumes\" value: wait } "
				  "labels { key: \"swarm.rules\" value: compose } ");
	sw_buf_addf(b,
		    "task { placement { constraints: \"node.hostname==n1\" } "
		    "container { image: \"app%u:%u\" env: \"SETTING=%u\" ",
		    r->program, r->release, r->setting);
	if (r->user != 0)
		sw_buf_addf(b, "user: \"%u\" ", r->user);
	for (size_t k = 0; k < MOUNTS_MAX; k++)
		if (r->mounts[k].source != SOURCE_NONE)
			add_mount(b, stack, &r->mounts[k], path_of(r->program, k, path));
	sw_buf_add_str(b, "} } } ");
}

char *project_text(const struct project *p, bool is_neighbor)
{
	struct sw_buf b = SW_BUF_INIT(1 << 16);
	sw_autofree char *stack = is_neighbor ? sw_strdup("blog") : sw_asprintf("shop%u", p->name);

	sw_buf_addf(&b, "spec { name: %s ", stack);
	for (unsigned i = 0; i < ROLES_MAX; i++)
		if (p->roles[i].exists && (i == NEIGHBOR) == is_neighbor)
			add_service(&b, p, stack, i);
	sw_buf_add_str(&b, "}");
	return sw_buf_take(&b);
}

/* ---- edits ---- */

static struct file_mount draw_mount(struct sim *s)
{
	static const enum source sources[] = {SOURCE_VOLUME, SOURCE_VOLUME,    SOURCE_VOLUME,
					      SOURCE_FOLDER, SOURCE_ANONYMOUS, SOURCE_TMPFS};

	return (struct file_mount){sources[draw(s, SW_COUNT(sources))], ++s->n_names,
				   .is_cache = draw(s, 10) == 0};
}

static struct role draw_role(struct sim *s)
{
	struct role r = {.exists = true, .name = ++s->n_names, .replicas = 1};

	r.program = ++s->n_programs;
	assert_true(r.program < PROGRAMS_MAX);
	r.release = draw(s, 3);
	for (size_t i = 0; i < MOUNTS_MAX; i++)
		if (draw(s, 2) == 0)
			r.mounts[i] = draw_mount(s);
	return r;
}

void draw_project(struct sim *s)
{
	s->file.has_stack_rules = draw(s, 4) == 0;
	for (unsigned i = 0; i < 3; i++)
		s->file.roles[i] = draw_role(s);
	s->file.roles[NEIGHBOR] = draw_role(s);
}

static unsigned count_roles(const struct project *p)
{
	unsigned n = 0;

	for (unsigned i = 0; i < NEIGHBOR; i++)
		n += p->roles[i].exists;
	return n;
}

static void edit_mount(struct sim *s, struct role *r)
{
	struct file_mount *m = &r->mounts[draw(s, MOUNTS_MAX)];
	struct file_mount *other = &r->mounts[draw(s, MOUNTS_MAX)];
	const struct file_mount moved = *m;

	switch (draw(s, 8)) {
	case 0: /* a rename, or a new mount */
	case 1:
		*m = draw_mount(s);
		break;
	case 2:
		m->source = SOURCE_NONE;
		break;
	case 3: /* another path */
		*m = *other;
		*other = moved;
		break;
	case 4: /* a name that was used before, perhaps by another service */
		*m = (struct file_mount){SOURCE_VOLUME, 1 + draw(s, s->n_names)};
		break;
	case 5: /* what another service mounts */
		*m = s->file.roles[draw(s, NEIGHBOR)].mounts[draw(s, MOUNTS_MAX)];
		m->is_read_only = draw(s, 2) == 0;
		break;
	case 6:
		m->is_cache = !m->is_cache;
		break;
	default:
		m->number = ++s->n_names;
	}
}

static void rename_service(struct sim *s, struct role *r)
{
	bool renames_volumes = draw(s, 2) == 0;

	r->name = ++s->n_names;
	for (size_t i = 0; renames_volumes && i < MOUNTS_MAX; i++)
		r->mounts[i].number = ++s->n_names;
}

void draw_edit(struct sim *s)
{
	struct role *r = &s->file.roles[draw(s, NEIGHBOR)];

	s->n_edits++;
	if (!r->exists && r->program != 0 && draw(s, 2) == 0) {
		r->exists = true; /* it comes back, perhaps under another name */
		if (draw(s, 2) == 0)
			rename_service(s, r);
		return;
	}
	if (!r->exists) {
		*r = draw_role(s);
		return;
	}
	if (s->changes_users && draw(s, 3) == 0)
		r->user = draw(s, N_USERS);
	switch (draw(s, 12)) {
	case 0:
		r->exists = count_roles(&s->file) == 1;
		break;
	case 1:
		rename_service(s, r);
		break;
	case 2:
	case 3:
		r->release = draw(s, 3);
		break;
	case 4:
		r->setting++;
		break;
	case 5:
		r->replicas = 1 - r->replicas;
		break;
	default:
		edit_mount(s, r);
	}
}
