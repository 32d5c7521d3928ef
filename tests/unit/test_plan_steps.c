// links: overlay
// with: lib/transcript.c
/*
 * The steps that take the kernel from its current state to the desired one, tested on simulated
 * namespaces. In the transcripts in data/plan (lib/transcript.h)
 *
 *     set mtu 1400       changes the desired state (`fields` below)
 *     peers 2 5          the other nodes, by number
 *     gate, link, branch gw1, net, box    compares that object, then lists and applies the steps
 *     lose vx, down vx   removes an interface or shuts it down, as another program might
 *     detach swe7        takes an interface out of its bridge
 *
 * Once the steps have been applied, another comparison must find nothing to do.
 */
#include "base/mem.h"
#include "base/str.h"
#include "overlay/plan.h"
#include "tests/lib/transcript.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

enum { PEERS = 8, NET = 0x4e, TEXT = 1 << 16 };

static struct {
	struct plan_state host, gate, net, box;
	struct plan_host want;
	struct plan_net want_net;
	struct plan_box want_box;
	struct plan_if ifs[2];
	struct plan_peer gates[PEERS], tasks[PEERS];
	int next_index;
} w;

/* ---- a namespace ---- */

static struct plan_link *find_link(struct plan_state *s, const char *name)
{
	return (struct plan_link *)plan_find_link(s, name);
}

static struct plan_link *add_link(struct plan_state *s, const char *name, enum plan_kind kind,
				  int index)
{
	struct plan_link *l;

	sw_grow(s->links, s->cap_links, s->n_links + 1);
	l = &s->links[s->n_links++];
	*l = (struct plan_link){.kind = kind, .index = index != 0 ? index : ++w.next_index};
	snprintf(l->name, sizeof l->name, "%s", name);
	return l;
}

static void remove_link(struct plan_state *s, const char *name)
{
	struct plan_link *l = find_link(s, name);
	size_t n = 0;

	if (l == NULL)
		return;
	for (size_t i = 0; i < s->n_addrs; i++)
		if (s->addrs[i].index != l->index)
			s->addrs[n++] = s->addrs[i];
	s->n_addrs = n;
	if (l->kind == PLAN_VXLAN)
		s->n_fdb = s->n_neighs = 0;
	*l = s->links[--s->n_links];
}

static void set_fdb(struct plan_state *s, const struct plan_step *p)
{
	size_t i = 0;

	while (i < s->n_fdb && memcmp(s->fdb[i].mac, p->mac, 6) != 0)
		i++;
	if (p->op == PLAN_DEL_FDB) {
		assert_true(i < s->n_fdb);
		s->fdb[i] = s->fdb[--s->n_fdb];
		return;
	}
	if (i == s->n_fdb) {
		sw_grow(s->fdb, s->cap_fdb, s->n_fdb + 1);
		memcpy(s->fdb[s->n_fdb++].mac, p->mac, 6);
	}
	s->fdb[i].node = p->node;
}

static void set_neigh(struct plan_state *s, const struct plan_step *p)
{
	size_t i = 0;

	if (!sw_streq(p->name, "vxlan0"))
		return; /* written every time */
	while (i < s->n_neighs && s->neighs[i].address != p->address)
		i++;
	if (p->op == PLAN_DEL_NEIGH) {
		assert_true(i < s->n_neighs);
		s->neighs[i] = s->neighs[--s->n_neighs];
		return;
	}
	if (i == s->n_neighs) {
		sw_grow(s->neighs, s->cap_neighs, s->n_neighs + 1);
		s->n_neighs++;
	}
	s->neighs[i].address = p->address;
	memcpy(s->neighs[i].mac, p->mac, 6);
}

static void set_link(struct plan_state *s, const struct plan_step *p)
{
	struct plan_link *l = find_link(s, p->name);

	if (l == NULL && sw_streq(p->name, "lo"))
		l = add_link(s, "lo", PLAN_OTHER, 1);
	assert_non_null(l); /* an earlier step must have created it */
	l->up = true;
	l->mtu = p->mtu != 0 ? p->mtu : l->mtu;
	l->master = p->master != 0 ? p->master : l->master;
	if (p->mtu == 0 && p->master == 0)
		l->isolated = p->isolated;
}

/* Both ends of a pair are removed together. */
static void remove_pair(struct plan_state *at, struct plan_state *in, const char *name)
{
	const struct plan_link *l = plan_find_link(at, name) != NULL ? plan_find_link(at, name)
								     : plan_find_link(in, name);
	bool veth = l != NULL && l->kind == PLAN_VETH;

	remove_link(at, name);
	remove_link(in, name);
	for (size_t i = 0; veth && i < SW_COUNT(w.ifs); i++) {
		char inner[PLAN_NAME_SIZE];

		snprintf(inner, sizeof inner, "eth%zu", i);
		if (sw_streq(name, inner) || sw_streq(name, w.ifs[i].outer)) {
			remove_link(in, inner);
			remove_link(at, w.ifs[i].outer);
		}
	}
	if (sw_streq(name, "up0") || sw_streq(name, w.want.up)) {
		remove_link(in, "up0");
		remove_link(at, w.want.up);
	}
}

/* `at` corresponds to PLAN_AT_BRIDGE, and `in` to PLAN_IN_BOX. */
static void do_step(const struct plan_step *p, struct plan_state *at, struct plan_state *in)
{
	struct plan_state *s = p->where == PLAN_IN_BOX ? in : at;
	struct plan_link *l;

	switch (p->op) {
	case PLAN_DEL_LINK:
		remove_pair(at, in, p->name);
		break;
	case PLAN_ADD_BRIDGE:
	case PLAN_ADD_VXLAN:
		assert_null(plan_find_link(s, p->name));
		l = add_link(s, p->name, p->op == PLAN_ADD_BRIDGE ? PLAN_BRIDGE : PLAN_VXLAN,
			     p->index);
		l->up = p->op == PLAN_ADD_BRIDGE;
		l->mtu = p->mtu;
		l->vni = p->vni;
		l->port = p->port;
		l->local = p->address;
		memcpy(l->mac, p->mac, 6);
		break;
	case PLAN_ADD_VETH:
		add_link(at, p->name, PLAN_VETH, 0)->mtu = p->mtu;
		l = add_link(in, p->inner, PLAN_VETH, p->inner_index);
		l->mtu = p->mtu;
		memcpy(l->mac, p->mac, 6);
		break;
	case PLAN_SET_LINK:
		set_link(s, p);
		break;
	case PLAN_PUT_ADDR:
		sw_grow(s->addrs, s->cap_addrs, s->n_addrs + 1);
		s->addrs[s->n_addrs++] =
			(struct plan_addr){p->index, p->family, p->address, p->prefix};
		break;
	case PLAN_PUT_GATEWAY:
		s->gateways[p->family] = p->gateway;
		break;
	case PLAN_PUT_FDB:
	case PLAN_DEL_FDB:
		set_fdb(s, p);
		break;
	case PLAN_PUT_NEIGH:
	case PLAN_DEL_NEIGH:
		set_neigh(s, p);
		break;
	default:
		break; /* routes and rules are written every time */
	}
}

/* ---- steps as text ---- */

static void put_number(struct sw_buf *b, const char *name, uint64_t n)
{
	if (n != 0)
		sw_buf_addf(b, " %s %llu", name, (unsigned long long)n);
}

static void put_address(struct sw_buf *b, const struct plan_step *p, const char *name, uint32_t a)
{
	if (a != 0)
		sw_buf_addf(b, " %s%s", name, addr_text(p->family, a).s);
}

static void put_step(struct sw_buf *b, const struct plan_step *p)
{
	static const uint8_t none[6];

	sw_buf_addf(b, "%s%s", p->where == PLAN_IN_BOX ? "inside: " : "", plan_op_name(p->op));
	if (*p->name != 0)
		sw_buf_addf(b, " %s", p->name);
	if (*p->inner != 0)
		sw_buf_addf(b, " with %s as %d", p->inner, p->inner_index);
	put_address(b, p, "", p->address);
	if (p->prefix != 0)
		sw_buf_addf(b, "/%u", p->prefix + (p->family == ADDR_IPV6 ? ADDR_IPV6_PREFIX : 0));
	put_address(b, p, "by ", p->gateway);
	put_address(b, p, "at ", p->node);
	put_number(b, "index", (uint64_t)p->index);
	put_number(b, "mtu", p->mtu);
	put_number(b, "master", (uint64_t)p->master);
	put_number(b, "vni", p->vni);
	put_number(b, "port", p->port);
	put_number(b, "table", p->table);
	if (memcmp(p->mac, none, 6) != 0)
		sw_buf_addf(b, " mac %02x:%02x:%02x:%02x:%02x:%02x", p->mac[0], p->mac[1],
			    p->mac[2], p->mac[3], p->mac[4], p->mac[5]);
	sw_buf_adds(b, p->isolated ? " isolated\n" : "\n");
}

/* ---- comparisons ---- */

static void plan_all(const char *what, struct plan *p, struct plan_state **ret_at,
		     struct plan_state **ret_in)
{
	*ret_at = *ret_in = &w.gate;
	if (sw_streq(what, "gate")) {
		plan_gate_diff(&w.want, &w.gate, p);
	} else if (sw_streq(what, "link")) {
		*ret_at = &w.host;
		plan_link_diff(&w.want, &w.host, &w.gate, p);
	} else if (sw_after(what, "branch ") != NULL) {
		plan_branch_diff(&w.want, sw_after(what, "branch "), &w.gate, p);
	} else if (sw_streq(what, "net")) {
		*ret_at = &w.net;
		plan_net_diff(&w.want_net, &w.net, p);
	} else if (sw_streq(what, "box")) {
		/*
		 * The sandbox's first interface connects to the gate; a second would connect to a
		 * network.
		 */
		*ret_in = &w.box;
		for (size_t i = 0; i < w.want_box.n_ifs; i++)
			plan_if_diff(&w.want_box, i, &w.box, &w.gate, p);
		plan_box_diff(&w.want_box, &w.box, p);
	} else {
		fail_msg("unrecognized line: %s", what);
	}
}

static void compare(struct transcript *t, const char *what)
{
	struct sw_buf b = SW_BUF_INIT(TEXT);
	struct plan p = {0}, rest = {0};
	struct plan_state *at, *in;

	plan_all(what, &p, &at, &in);
	for (size_t i = 0; i < p.n; i++) {
		put_step(&b, &p.steps[i]);
		do_step(&p.steps[i], at, in);
	}
	plan_all(what, &rest, &at, &in);
	/* The host's end of the link gets its address in a second round. */
	for (size_t i = 0; i < rest.n; i++) {
		struct plan one = {&rest.steps[i], 1, 1};

		if (plan_changes_state(&one)) {
			sw_buf_adds(&b, "then: ");
			put_step(&b, &rest.steps[i]);
		}
		do_step(&rest.steps[i], at, in);
	}
	plan_fini(&rest);
	plan_all(what, &rest, &at, &in);
	if (plan_changes_state(&rest))
		sw_buf_adds(&b, "it never ends\n");
	transcript_put(t, "", sw_buf_str(&b));
	sw_buf_fini(&b);
	plan_fini(&rest);
	plan_fini(&p);
}

static void set_field(const char *text)
{
	const struct {
		const char *name;
		uint32_t *number;
		bool *flag;
		uint16_t *port;
	} fields[] = {
		{"mtu", &w.want.mtu, NULL, NULL},
		{"underlay_mtu", &w.want.underlay_mtu, NULL, NULL},
		{"six", NULL, &w.want.ipv6, NULL},
		{"number", &w.want.number, NULL, NULL},
		{"vni", &w.want.vni, NULL, NULL},
		{"port", NULL, NULL, &w.want.port},
		{"underlay", &w.want.underlay, NULL, NULL},
		{"net.port", NULL, NULL, &w.want_net.port},
		{"net.mtu", &w.want_net.mtu, NULL, NULL},
		{"net.vni", &w.want_net.vni, NULL, NULL},
		{"net.vxlan", NULL, &w.want_net.vxlan, NULL},
		{"net.local", &w.want_net.local, NULL, NULL},
		{"box.six", NULL, &w.want_box.ipv6, NULL},
		{"box.mtu", &w.ifs[0].mtu, NULL, NULL},
		{"box.gateway", &w.want_box.gateway, NULL, NULL},
		{"box.address", &w.ifs[0].address, NULL, NULL},
	};
	sw_autofree char *name = sw_strndup(text, strcspn(text, " "));
	uint32_t value = (uint32_t)strtoul(text + strlen(name), NULL, 0);

	for (size_t i = 0; i < SW_COUNT(fields); i++) {
		if (!sw_streq(name, fields[i].name))
			continue;
		if (fields[i].number != NULL)
			*fields[i].number = value;
		else if (fields[i].flag != NULL)
			*fields[i].flag = value != 0;
		else
			*fields[i].port = (uint16_t)value;
		return;
	}
	fail_msg("no such field: %s", name);
}

/* For each number N in `text`, adds a node at 10.0.0.N with a gate and a task at 10.9.0.N. */
static void set_peers(const char *text)
{
	size_t n = 0;
	char *end;

	for (uint32_t k; n < PEERS && (k = (uint32_t)strtoul(text, &end, 10)) != 0;
	     text = end, n++) {
		w.gates[n] = (struct plan_peer){plan_identity(k), 0x0a000000 + k};
		w.tasks[n] = (struct plan_peer){0x0a090000 + k, 0x0a000000 + k};
	}
	w.want.n_peers = w.want_net.n_peers = n;
}

static void run_line(struct transcript *t, const char *line)
{
	struct plan_state *const all[] = {&w.host, &w.gate, &w.net, &w.box};
	const char *rest;

	if ((rest = sw_after(line, "set ")) != NULL) {
		set_field(rest);
	} else if ((rest = sw_after(line, "peers")) != NULL) {
		set_peers(rest);
	} else if ((rest = sw_after(line, "lose ")) != NULL) {
		for (size_t i = 0; i < SW_COUNT(all); i++)
			remove_link(all[i], rest);
	} else if ((rest = sw_after(line, "down ")) != NULL) {
		for (size_t i = 0; i < SW_COUNT(all); i++)
			if (find_link(all[i], rest) != NULL)
				find_link(all[i], rest)->up = false;
	} else if ((rest = sw_after(line, "detach ")) != NULL) {
		for (size_t i = 0; i < SW_COUNT(all); i++)
			if (find_link(all[i], rest) != NULL)
				find_link(all[i], rest)->master = 0;
	} else {
		compare(t, line);
	}
}

static void begin_file(const char *file)
{
	(void)file;
	w.next_index = 100;
	w.want = (struct plan_host){.address = 0xac120001,
				    .prefix = 16,
				    .mtu = 1450,
				    .underlay = 0x0a000001,
				    .underlay_mtu = 1500,
				    .up = "swup",
				    .peers = w.gates};
	w.want_net = (struct plan_net){.id = NET,
				       .vxlan = true,
				       .vni = 4097,
				       .local = 0x0a000001,
				       .mtu = 1450,
				       .port = 4789,
				       .peers = w.tasks};
	w.ifs[0] = (struct plan_if){
		.address = 0xac120007, .mtu = 1450, .prefix = 16, .outer = "swe7", .bridge = "gw0"};
	w.want_box =
		(struct plan_box){.task_id = 7, .ifs = w.ifs, .n_ifs = 1, .gateway = 0xac120001};
}

static void end_file(void)
{
	plan_state_fini(&w.host);
	plan_state_fini(&w.gate);
	plan_state_fini(&w.net);
	plan_state_fini(&w.box);
}

static void changes_take_the_expected_steps(void **state)
{
	static const struct transcript_ops ops = {
		.begin = begin_file, .run = run_line, .end = end_file};

	(void)state;
	assert_int_equal(transcripts_replay("plan", &ops), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(changes_take_the_expected_steps)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
