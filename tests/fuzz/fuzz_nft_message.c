// links: nft base
// seeds: samples netlink
// mutations: 8000
/* Fuzzes swarm-nft's readers of the kernel's messages, which carry other programs' notes. */
#include "base/mem.h"
#include "overlay/nft/messages.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	sw_autofree struct nlmsghdr *message = NULL;

	if (n < sizeof *message)
		return 0;
	message = sw_memdup(p, n);
	message->nlmsg_len = (uint32_t)n;
	set_message_hide_new_notes(message);
	(void)generation_message_read(message);
	return 0;
}
