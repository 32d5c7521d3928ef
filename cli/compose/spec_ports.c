/* Parses published ports, written as "8080:80" or as "published=8080,target=80". */
#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/spec.h"
#include "cli/compose/spec_fields.h"
#include "proto/msg.h"
#include "proto/network/ports.h"

#include <arpa/inet.h>
#include <strings.h>

struct port_range {
	uint32_t lo, hi;
};

bool spec_parse_protocol(const char *s, Pb__Protocol *ret)
{
	/* In the order of Pb__Protocol. */
	static const char *const names[] = {"tcp", "udp", "sctp"};

	for (size_t i = 0; i < SW_COUNT(names); i++)
		if (strcasecmp(s, names[i]) == 0) {
			*ret = (Pb__Protocol)i;
			return true;
		}
	return false;
}

bool spec_parse_publish_mode(const char *s, Pb__PublishMode *ret)
{
	bool is_host = sw_streq(s, "host");

	if (!is_host && !sw_streq(s, "ingress"))
		return false;
	*ret = is_host ? PB__PUBLISH_MODE__PUBLISH_HOST : PB__PUBLISH_MODE__PUBLISH_INGRESS;
	return true;
}

static bool parse_range(const char *s, struct port_range *ret)
{
	sw_autofree char *text = sw_strdup(s);
	char *dash = strchr(text, '-');
	uint64_t lo, hi;

	if (dash)
		*dash = 0;
	if (!sw_parse_u64(text, 65535, &lo))
		return false;
	hi = lo;
	if (dash && (!sw_parse_u64(dash + 1, 65535, &hi) || hi < lo))
		return false;
	*ret = (struct port_range){(uint32_t)lo, (uint32_t)hi};
	return true;
}

/* Removes any brackets around `s` in place, and returns whether the result is an IP address. */
static bool strip_brackets_and_check_ip(char *s)
{
	unsigned char binary[16];
	size_t n = strlen(s);

	if (s[0] == '[' && n > 2 && s[n - 1] == ']') {
		memmove(s, s + 1, n - 2);
		s[n - 2] = 0;
	}
	return inet_pton(AF_INET, s, binary) == 1 || inet_pton(AF_INET6, s, binary) == 1;
}

static void add_port(Pb__PortConfig ***ports, size_t *n_ports, const Pb__PortConfig *prototype,
		     uint32_t target, uint32_t published)
{
	Pb__PortConfig *p = (Pb__PortConfig *)msg_clone(&prototype->base);

	p->target = target;
	p->published = published;
	msg_add(ports, n_ports, p);
}

/*
 * Adds one entry for a long range of published ports, and otherwise one for each port. Ranges of
 * equal length are mapped one to one. If there is only one target port, every published port maps
 * to it. `s` is the original text, for error messages.
 */
static int add_range(const char *s, const Pb__PortConfig *prototype,
		     const struct port_range *target, const struct port_range *published,
		     Pb__PortConfig ***ports, size_t *n_ports, struct sw_error *err)
{
	uint32_t n_targets = target->hi - target->lo + 1;

	if (published == NULL) {
		for (uint32_t i = 0; i < n_targets; i++)
			add_port(ports, n_ports, prototype, target->lo + i, 0);
		return 0;
	}
	if (n_targets != 1 && n_targets != published->hi - published->lo + 1)
		return sw_fail(err, SW_EINVAL, "the two ranges in port \"%s\" differ in length", s);
	if (published->lo != 0 && published->hi - published->lo + 1 >= PORT_RANGE_MIN) {
		Pb__PortConfig range = *prototype;

		range.extra_ports = published->hi - published->lo;
		range.single_target = n_targets == 1;
		add_port(ports, n_ports, &range, target->lo, published->lo);
		return 0;
	}
	for (uint32_t i = 0; i <= published->hi - published->lo; i++)
		add_port(ports, n_ports, prototype, n_targets == 1 ? target->lo : target->lo + i,
			 published->lo + i);
	return 0;
}

int spec_parse_short_ports(const char *s, Pb__PortConfig ***ports, size_t *n_ports,
			   struct sw_error *err)
{
	Pb__PortConfig prototype = PB__PORT_CONFIG__INIT;
	sw_autofree char *text = sw_strdup(s);
	struct port_range target, published;
	char *slash = strchr(text, '/'), *colon, *published_text = NULL, *ip = NULL;

	if (slash) {
		*slash = 0;
		if (slash[1] != 0 && !spec_parse_protocol(slash + 1, &prototype.protocol))
			return sw_fail(err, SW_EINVAL,
				       "the protocol of port \"%s\" must be tcp, udp or sctp", s);
	}
	colon = strrchr(text, ':');
	if (colon) {
		char *colon_after_ip;

		*colon = 0;
		published_text = text;
		colon_after_ip = strrchr(text, ':');
		if (colon_after_ip) {
			*colon_after_ip = 0;
			published_text = colon_after_ip + 1;
			ip = *text != 0 ? text : NULL;
		}
	}
	if (!parse_range(colon ? colon + 1 : text, &target) || target.lo == 0)
		return sw_fail(err, SW_EINVAL,
			       "invalid port \"%s\": expected [[ip:]published:]target[/protocol], "
			       "where each port is a number from 1 to 65535 "
			       "or a range such as 80-89",
			       s);
	if (ip && !strip_brackets_and_check_ip(ip))
		return sw_fail(err, SW_EINVAL, "\"%s\" in port \"%s\" is not an IP address", ip, s);
	if (!sw_is_empty(published_text) && !parse_range(published_text, &published))
		return sw_fail(err, SW_EINVAL,
			       "the published port in \"%s\" is not a number or a range", s);
	if (ip)
		prototype.host_ip = ip;
	return add_range(s, &prototype, &target, sw_is_empty(published_text) ? NULL : &published,
			 ports, n_ports, err);
}

/* ---- the --publish option ---- */

static int parse_publish_field(void *arg, const char *key, const char *value, struct sw_error *err)
{
	Pb__PortConfig *p = arg;
	uint64_t port;

	if (value == NULL)
		return sw_fail(err, SW_EINVAL, "option '%s' needs a value", key);
	if (sw_streq(key, "protocol")) {
		if (spec_parse_protocol(value, &p->protocol))
			return 0;
		return sw_fail(err, SW_EINVAL, "invalid protocol \"%s\": expected tcp, udp or sctp",
			       value);
	}
	if (sw_streq(key, "mode")) {
		if (spec_parse_publish_mode(value, &p->mode))
			return 0;
		return sw_fail(err, SW_EINVAL,
			       "invalid publish mode \"%s\": expected ingress or host", value);
	}
	if (sw_streq(key, "host_ip")) {
		msg_set_str(&p->host_ip, value);
		return 0;
	}
	if (sw_streq(key, "interface")) {
		msg_set_str(&p->interface, value);
		return 0;
	}
	if (!sw_streq(key, "target") && !sw_streq(key, "published"))
		return sw_fail(err, SW_EINVAL, "unknown field \"%s\"", key);
	if (!sw_parse_u64(value, 65535, &port))
		return sw_fail(err, SW_EINVAL, "%s port \"%s\" is not a number from 0 to 65535",
			       key, value);
	if (sw_streq(key, "target"))
		p->target = (uint32_t)port;
	else
		p->published = (uint32_t)port;
	return 0;
}

int spec_parse_publish_option(const char *s, Pb__PortConfig ***ports, size_t *n_ports,
			      struct sw_error *err)
{
	Pb__PortConfig p = PB__PORT_CONFIG__INIT;
	int rc;

	if (strchr(s, '=') == NULL)
		return spec_parse_short_ports(s, ports, n_ports, err);
	rc = for_each_option_field(s, parse_publish_field, &p, err);
	if (rc == 0 && p.target == 0)
		rc = sw_fail(err, SW_EINVAL, "missing mandatory field \"target\" in \"%s\"", s);
	if (rc == 0)
		add_port(ports, n_ports, &p, p.target, p.published);
	/* Setting these to "" frees the strings that parse_publish_field allocated. */
	msg_set_str(&p.host_ip, "");
	msg_set_str(&p.interface, "");
	return rc;
}
