#include "cli/client/group_poll.h"

#include "base/clock.h"
#include "base/mem.h"
#include "proto/msg.h"

enum { POLL_MS = 50, LEADER_WAIT_MS = 60000 };

int group_poll(struct client *client, uint64_t group_id, uint64_t operation_id,
	       Pb__VolumeStatusReply **status, struct sw_error *err)
{
	Pb__VolumeStatusRequest request = PB__VOLUME_STATUS_REQUEST__INIT;
	struct sw_backoff backoff = {.first_ms = POLL_MS, .max_ms = 1000};
	uint64_t deadline_ms = sw_mono_ms() + LEADER_WAIT_MS;
	int rc;

	request.group_id = group_id;
	request.operation_id = operation_id;
	msg_free((ProtobufCMessage *)take_ptr(status));
	do {
		client_backoff_sleep(&backoff);
		rc = client_call(client, METHOD_VolumeStatus, &request.base, status, err);
	} while (rc != 0 && sw_code_is_retryable(rc) && sw_mono_ms() < deadline_ms);
	return rc != 0 ? sw_wrap(err, "can't follow the work, which may still be running (swarmctl "
				      "volume ls)")
		       : 0;
}
