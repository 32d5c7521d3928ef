#include "cli/build_progress.h"

#include "base/buf.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"

#include <stdio.h>
#include <sys/ioctl.h>
#include <unistd.h>

enum { TAIL_LINES = 4, REDRAW_INTERVAL_MS = 100, WIDTH_MIN = 20 };

enum state { RUNNING, CACHED, DONE, FAILED };

/* One step of the build, such as a RUN instruction. "Vertex" is BuildKit's term. */
struct vertex {
	unsigned number;
	enum state state;
	char *name;
	char *tail[TAIL_LINES]; /* the last lines of its output, oldest first */
	uint64_t started_ms, duration_ms;
};

struct build_progress {
	bool live, quiet; /* see build_progress_new */
	struct vertex *vertices;
	size_t n, cap;                 /* the length and capacity of `vertices` */
	int drawn_lines;               /* lines drawn last time, which the next redraw overwrites */
	uint64_t started_ms, drawn_ms; /* monotonic times of the start and the last redraw */
	struct sw_buf warnings;        /* with `live`, warnings are kept for the end */
};

struct build_progress *build_progress_new(bool live, bool quiet)
{
	struct build_progress *p = sw_new(struct build_progress);

	p->live = live && !quiet;
	p->quiet = quiet;
	p->started_ms = sw_mono_ms();
	p->warnings = (struct sw_buf)SW_BUF_INIT(1 << 20);
	return p;
}

static struct vertex *find_or_add_vertex(struct build_progress *p, const Pb__BuildStep *s)
{
	for (size_t k = p->n; k-- > 0;)
		if (p->vertices[k].number == s->vertex)
			return &p->vertices[k];
	sw_grow(p->vertices, p->cap, p->n + 1);
	p->vertices[p->n] = (struct vertex){
		.number = s->vertex, .name = sw_strdup(s->name), .started_ms = sw_mono_ms()};
	return &p->vertices[p->n++];
}

/* ---- plain lines ---- */

char *build_progress_text(const Pb__BuildStep *s)
{
	switch (s->kind) {
	case PB__BUILD_STEP_KIND__BUILD_STEP_WARNING:
		return sw_strdup(s->text);
	case PB__BUILD_STEP_KIND__BUILD_STEP_START:
		return sw_asprintf("#%u %s\n", s->vertex, s->name);
	case PB__BUILD_STEP_KIND__BUILD_STEP_CACHED:
		return sw_asprintf("#%u %s\n#%u CACHED\n", s->vertex, s->name, s->vertex);
	case PB__BUILD_STEP_KIND__BUILD_STEP_LINE:
		return sw_asprintf("#%u %s\n", s->vertex, s->text);
	case PB__BUILD_STEP_KIND__BUILD_STEP_DONE:
		return sw_asprintf("#%u DONE %.1fs\n", s->vertex, (double)s->ms / 1000);
	default:
		return sw_asprintf("#%u ERROR: %s\n", s->vertex, s->text);
	}
}

static void print_plain(const struct build_progress *p, const Pb__BuildStep *s)
{
	sw_autofree char *text = build_progress_text(s);

	if (!p->quiet || s->kind == PB__BUILD_STEP_KIND__BUILD_STEP_WARNING)
		fputs(text, stderr);
}

/* ---- the live display ---- */

static void get_terminal_size(int *rows, int *columns)
{
	struct winsize w = {0};

	*rows = 24;
	*columns = 80;
	if (ioctl(STDERR_FILENO, TIOCGWINSZ, &w) == 0 && w.ws_col > WIDTH_MIN) {
		*rows = w.ws_row;
		*columns = w.ws_col;
	}
}

/*
 * Appends a line that overwrites the one on the screen, and increments *n_lines. `right` is aligned
 * with the right margin.
 */
static void add_line(struct sw_buf *b, int *n_lines, int columns, const char *left,
		     const char *right)
{
	int width = columns - (int)strlen(right) - 2;

	sw_buf_addf(b, "\x1b[2K%-*.*s %s\n", width, width, left, right);
	(*n_lines)++;
}

static void draw_vertex(struct sw_buf *b, int *n_lines, int columns, const struct vertex *v)
{
	static const char *const marks[] = {
		[RUNNING] = "=>", [CACHED] = "=> CACHED", [DONE] = "=>", [FAILED] = "=> ERROR"};
	uint64_t ms = v->state == RUNNING ? sw_mono_ms() - v->started_ms : v->duration_ms;
	sw_autofree char *left = sw_asprintf(" %s %s", marks[v->state], v->name);
	char right[32];

	snprintf(right, sizeof right, "%.1fs", (double)ms / 1000);
	add_line(b, n_lines, columns, left, right);
	for (int k = 0; k < TAIL_LINES && (v->state == RUNNING || v->state == FAILED); k++) {
		sw_autofree char *text =
			v->tail[k] != NULL ? sw_asprintf(" => => # %s", v->tail[k]) : NULL;

		if (text != NULL)
			add_line(b, n_lines, columns, text, "");
	}
}

static void draw_progress(struct build_progress *p)
{
	struct sw_buf b = SW_BUF_INIT(1 << 20);
	int rows, columns, n_lines = 0;
	size_t n_finished = 0, first_shown = 0;
	sw_autofree char *header = NULL;

	get_terminal_size(&rows, &columns);
	for (size_t k = 0; k < p->n; k++)
		n_finished += p->vertices[k].state != RUNNING;
	header = sw_asprintf("[+] Building %.1fs (%zu/%zu)",
			     (double)(sw_mono_ms() - p->started_ms) / 1000, n_finished, p->n);
	if (p->drawn_lines > 0)
		sw_buf_addf(&b, "\x1b[%dA", p->drawn_lines); /* moves the cursor up */
	add_line(&b, &n_lines, columns, header, "");
	/* If the steps don't all fit, the oldest are omitted. */
	if (p->n > (size_t)rows / 2)
		first_shown = p->n - (size_t)rows / 2;
	for (size_t k = first_shown; k < p->n && n_lines < rows - 2; k++)
		draw_vertex(&b, &n_lines, columns, &p->vertices[k]);
	sw_buf_adds(&b, "\x1b[J"); /* erases the rest of the screen */
	fputs(sw_buf_str(&b), stderr);
	sw_buf_fini(&b);
	p->drawn_lines = n_lines;
	p->drawn_ms = sw_mono_ms();
}

static void append_to_tail(struct vertex *v, const char *line)
{
	free(v->tail[0]);
	memmove(v->tail, v->tail + 1, sizeof *v->tail * (TAIL_LINES - 1));
	v->tail[TAIL_LINES - 1] = sw_strdup(line);
}

void build_progress_step(struct build_progress *p, const Pb__BuildStep *s)
{
	struct vertex *v;

	if (!p->live) {
		print_plain(p, s);
		return;
	}
	if (s->kind == PB__BUILD_STEP_KIND__BUILD_STEP_WARNING) {
		sw_buf_adds(&p->warnings, s->text);
		return;
	}
	v = find_or_add_vertex(p, s);
	switch (s->kind) {
	case PB__BUILD_STEP_KIND__BUILD_STEP_LINE:
		append_to_tail(v, s->text);
		break;
	case PB__BUILD_STEP_KIND__BUILD_STEP_CACHED:
		v->state = CACHED;
		break;
	case PB__BUILD_STEP_KIND__BUILD_STEP_DONE:
		v->state = DONE;
		v->duration_ms = s->ms;
		break;
	case PB__BUILD_STEP_KIND__BUILD_STEP_FAILED:
		v->state = FAILED;
		v->duration_ms = s->ms;
		break;
	default:
		break;
	}
}

void build_progress_tick(struct build_progress *p)
{
	if (p->live && sw_mono_ms() - p->drawn_ms >= REDRAW_INTERVAL_MS)
		draw_progress(p);
}

void build_progress_end(struct build_progress *p)
{
	if (p == NULL)
		return;
	if (p->live) {
		draw_progress(p);
		fputs(sw_buf_str(&p->warnings), stderr);
	}
	for (size_t k = 0; k < p->n; k++) {
		free(p->vertices[k].name);
		for (int line = 0; line < TAIL_LINES; line++)
			free(p->vertices[k].tail[line]);
	}
	free(p->vertices);
	sw_buf_fini(&p->warnings);
	free(p);
}
