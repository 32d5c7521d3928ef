#include "proto/route/entry.h"

#include "base/str.h"
#include "proto/backup/cluster_pause.h"
#include "proto/msg.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>

const Pb__EntrySettings *entry_settings(const Pb__Cluster *c)
{
	static const Pb__EntrySettings none = PB__ENTRY_SETTINGS__INIT;

	return c != NULL && c->entry != NULL ? c->entry : &none;
}

const Pb__EntryState *entry_state(const Pb__Cluster *c)
{
	static const Pb__EntryState none = PB__ENTRY_STATE__INIT;

	return c != NULL && c->entry_state != NULL ? c->entry_state : &none;
}

bool entry_hook_is_on(const Pb__Cluster *c)
{
	return *entry_settings(c)->hook != 0 && !entry_settings(c)->paused && !cluster_is_paused(c);
}

static const char *label_of(const Pb__Node *n, const char *key)
{
	if (n->spec == NULL)
		return "";
	return msg_kv_get(n->spec->labels, n->spec->n_labels, key) ?: "";
}

bool entry_excludes_node(const Pb__Node *n)
{
	return sw_streq(label_of(n, ENTRY_LABEL), "off");
}

const char *entry_id_of_node(const Pb__Node *n)
{
	return label_of(n, ENTRY_ID_LABEL);
}

int entry_check_address(const char *text, struct sw_error *err)
{
	uint8_t bytes[sizeof(struct in6_addr)];
	bool is_special; /* unspecified, loopback, link-local, multicast or reserved */

	if (inet_pton(AF_INET, text, bytes) == 1)
		is_special = bytes[0] == 0 || bytes[0] == 127 || bytes[0] >= 224 ||
			     (bytes[0] == 169 && bytes[1] == 254);
	else if (inet_pton(AF_INET6, text, bytes) == 1)
		is_special = bytes[0] == 0 || bytes[0] >= 0xfe;
	else
		return sw_fail(err, SW_EINVAL,
			       "expected an IP address, such as 203.0.113.9, not \"%.60s\"", text);
	return is_special ? sw_fail(err, SW_EINVAL, "no visitor can arrive at %s", text) : 0;
}
