/* Finds an administrator's rules for the ports that Docker publishes. */
#include "overlay/gate/firewall_internal.h"

#include "base/mem.h"
#include "base/str.h"

/* Jumps are not followed: their targets, such as fail2ban's, may get rules at any time. */
static bool may_deny(const struct chain *c)
{
	for (const struct rule *r = c->rules; r != NULL && r < c->rules + c->n_rules; r++)
		if (r->verdict == VERDICT_DENY || r->verdict == VERDICT_JUMP ||
		    r->verdict == VERDICT_GOTO)
			return true;
	return c->has_drop_policy;
}

/* Our own tables guard nothing of Docker's. */
static bool is_administrators(const struct chain *c)
{
	return !sw_streq(c->table, "docker-bridges") && !sw_ends_with(c->table, "_net");
}

char *firewall_find_docker_filter(const struct firewall *f)
{
	/* With "iptables": false, Docker's proxy takes the connections, as any server would. */
	enum firewall_hook hook = FIREWALL_INPUT;

	for (size_t i = 0; i < f->n_chains && hook != FIREWALL_FORWARD; i++) {
		if (sw_streq(f->chains[i].name, "DOCKER"))
			hook = FIREWALL_NO_HOOK;
		/* Docker's nftables backend has no DOCKER-USER. Any forward chain takes its place. */
		if (sw_streq(f->chains[i].table, "docker-bridges"))
			hook = FIREWALL_FORWARD;
	}
	for (size_t i = 0; i < f->n_chains; i++) {
		const struct chain *c = &f->chains[i];
		bool is_on_path = sw_streq(c->name, "DOCKER-USER") ||
				  (hook != FIREWALL_NO_HOOK && c->hook == hook);

		if (is_on_path && is_administrators(c) && may_deny(c))
			return sw_asprintf("%s %s %s", c->family, c->table, c->name);
	}
	return NULL;
}
