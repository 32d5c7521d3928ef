// links: consensus
/*
 * Tests how Raft messages (frames) are encoded and decoded. Valid frames survive a round trip, and
 * invalid ones are refused before they can reach libraft.
 */
#include "tests/unit/core_fixture.h"

/*
 * An append frame in term 5 with one entry and a commit index of 7. The arguments are the previous
 * entry's index and term, and then the new entry's term, data, size and type.
 */
#define APPEND(prev_index, prev_term, ...)                               \
	{                                                                \
		CONSENSUS_FRAME_APPEND, 5, .append = {                   \
			prev_index,                                      \
			prev_term,                                       \
			7,                                               \
			(struct consensus_frame_entry[]){{__VA_ARGS__}}, \
			1                                                \
		}                                                        \
	}
/*
 * A snapshot frame in term 5 with a two-byte chunk. The arguments are the snapshot's index and
 * term, the log index of its Raft configuration, its total size, and the chunk's offset.
 */
#define SNAPSHOT(...)                                      \
	{                                                  \
		CONSENSUS_FRAME_SNAPSHOT, 5, .snapshot = { \
			__VA_ARGS__,                       \
			one_voter,                         \
			zeros,                             \
			sizeof one_voter,                  \
			2                                  \
		}                                          \
	}

/*
 * A Raft configuration (the list of members) as libraft encodes it. This one has a single voter,
 * with ID 1 and the address "m".
 */
static const uint8_t one_voter[24] = {1, 1, [9] = 1, [17] = 'm', 0, 1};
static uint8_t zeros[CONSENSUS_MAX_ENTRY_BYTES + 1];

/*
 * Decodes a frame and returns the status. If the frame is valid, checks that re-encoding it yields
 * the same bytes.
 */
static int round_trip(const void *p, size_t n)
{
	sw_auto(sw_buf) struct sw_buf encoded = SW_BUF_INIT(CONSENSUS_MAX_FRAME_BYTES);
	sw_autofree uint8_t *exact_size_copy = sw_memdup(p, n);
	struct consensus_frame f;
	int rc = consensus_frame_decode(exact_size_copy, n, &f, NULL);

	if (rc != 0)
		return rc;
	consensus_frame_encode(&f, &encoded);
	consensus_frame_fini(&f);
	assert_int_equal(encoded.len, n);
	assert_memory_equal(encoded.data, p, n);
	return 0;
}

static void only_complete_frames_of_our_version_are_accepted(void **state)
{
	const struct consensus_frame frames[] = {
		APPEND(3, 2, 5, zeros, 3, CONSENSUS_COMMAND),
		APPEND(0, 0, 1, one_voter, sizeof one_voter, CONSENSUS_CONF_CHANGE),
		SNAPSHOT(9, 5, 9, 6, 4),
		SNAPSHOT(1ULL << 62, 5, 9, CONSENSUS_MAX_SNAPSHOT_BYTES, 4),
		{CONSENSUS_FRAME_SNAPSHOT, 5, .snapshot = {9, 5, 9, 6, 6, one_voter, zeros, 24, 0}},
		{CONSENSUS_FRAME_APPEND_RESULT, 5, .append_result = {1ULL << 40, 2, 3}},
		{CONSENSUS_FRAME_VOTE, 5, .vote = {UINT64_MAX, 2, 3, .disrupt_leader = true}},
		{CONSENSUS_FRAME_VOTE, 5, .vote = {1, 2, 3, .pre_vote = true}},
		{CONSENSUS_FRAME_VOTE_RESULT, 5, .vote_result = {true, false, 3}},
		{CONSENSUS_FRAME_VOTE_RESULT, 5, .vote_result = {false, true, 3}},
		{CONSENSUS_FRAME_TIMEOUT_NOW, 5, .timeout_now = {1, 2}},
		{CONSENSUS_FRAME_SNAPSHOT_ACK, 5, .ack = {1, 2}},
		{CONSENSUS_FRAME_REMOVED, 5, .removed = {1}},
		{CONSENSUS_FRAME_PROBE, 5, .probe = {UINT64_MAX, 2}},
		{CONSENSUS_FRAME_PROBE_RESULT, 5, .probe_result = {1, 255}},
	};
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(CONSENSUS_MAX_FRAME_BYTES);

	(void)state;
	for (size_t i = 0; i < SW_COUNT(frames); i++) {
		consensus_frame_encode(&frames[i], &b);
		sw_buf_add_char(&b, 0);
		/* The frame is invalid if it is cut short or has an extra byte. */
		for (size_t n = 1; n <= b.len; n++)
			assert_int_equal(round_trip(b.data, n), n == b.len - 1 ? 0 : SW_EINVAL);
		b.data[0]++; /* the version */
		assert_int_equal(round_trip(b.data, b.len - 1), SW_EUNSUPP);
	}
}

static void an_entry_of_the_maximum_size_is_accepted(void **state)
{
	const struct consensus_frame frame =
		APPEND(3, 2, 5, zeros, CONSENSUS_MAX_ENTRY_BYTES, CONSENSUS_COMMAND);
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(CONSENSUS_MAX_FRAME_BYTES);

	(void)state;
	consensus_frame_encode(&frame, &b);
	assert_int_equal(round_trip(b.data, b.len), 0);
}

/* A header is 10 bytes long: the version, the frame type and an 8-byte term. */
static void headers_that_are_truncated_or_lack_a_term_are_refused(void **state)
{
	const uint8_t without_term[10] = {1, CONSENSUS_FRAME_REMOVED},
		      short_header[9] = {2, CONSENSUS_FRAME_REMOVED, 5};

	(void)state;
	assert_int_equal(round_trip(without_term, sizeof without_term), SW_EINVAL);
	assert_int_equal(round_trip(short_header, sizeof short_header), SW_EINVAL);
}

static void impossible_frames_are_refused(void **state)
{
	const struct consensus_frame frames[] = {
		{.type = CONSENSUS_FRAME_PROBE_RESULT + 1, .term = 5}, /* an unknown type */
		{.type = CONSENSUS_FRAME_REMOVED, .term = 0},
		{.type = CONSENSUS_FRAME_REMOVED, .term = UINT64_MAX},
		APPEND(UINT64_MAX, 2, 5, zeros, 1, CONSENSUS_COMMAND),
		APPEND(0, 2, 5, zeros, 1, CONSENSUS_COMMAND), /* a previous term without an index */
		APPEND(3, 0, 5, zeros, 1, CONSENSUS_COMMAND), /* a previous index without a term */
		APPEND(0, 0, 0, zeros, 1, CONSENSUS_COMMAND), /* an entry without a term */
		APPEND(3, 2, 1, zeros, 1, CONSENSUS_COMMAND), /* terms that decrease */
		APPEND(3, 2, 6, zeros, 1, CONSENSUS_COMMAND), /* an entry from a future term */
		APPEND(3, 2, 5, zeros, 1, 0),                 /* an unknown entry type */
		APPEND(3, 2, 5, zeros, 1, CONSENSUS_CONF_CHANGE + 1),
		APPEND(3, 2, 5, zeros, 24, CONSENSUS_CONF_CHANGE), /* an invalid configuration */
		APPEND(3, 2, 5, zeros, sizeof zeros, CONSENSUS_COMMAND),
		SNAPSHOT((1ULL << 62) + 1, 5, 9, 6, 4),
		SNAPSHOT(9, 0, 9, 6, 4),
		SNAPSHOT(9, 6, 9, 6, 4), /* a snapshot from a future term */
		SNAPSHOT(9, 5, 0, 6, 4),
		SNAPSHOT(9, 5, 10, 6, 4), /* a configuration newer than the snapshot */
		SNAPSHOT(9, 5, 9, CONSENSUS_MAX_SNAPSHOT_BYTES + 1, 4),
		SNAPSHOT(9, 5, 9, 6, 5), /* a chunk that extends past the end */
		SNAPSHOT(9, 5, 9, 6, 7),
		{CONSENSUS_FRAME_SNAPSHOT, 5, .snapshot = {9, 5, 9, 6, 4, zeros, zeros, 24, 2}},
	};
	/* Byte 37 is the most significant byte of the entry count. */
	const uint8_t billions_of_entries[] = {1, CONSENSUS_FRAME_APPEND, 5, [37] = 0xff};
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(CONSENSUS_MAX_FRAME_BYTES);

	(void)state;
	for (size_t i = 0; i < SW_COUNT(frames); i++) {
		consensus_frame_encode(&frames[i], &b);
		if (round_trip(b.data, b.len) != SW_EINVAL)
			fail_msg("frame %zu was accepted", i);
	}
	assert_int_equal(round_trip(billions_of_entries, sizeof billions_of_entries), SW_EINVAL);
}

/* encode_raft_conf takes a string with one letter per member: "VV" means two voters. */
static void damaged_configurations_are_refused(void **state)
{
	static const struct {
		uint8_t offset, value;
	} corruptions[] = {
		{0, 2},  /* an unknown format */
		{1, 1},  /* the member count is too low */
		{1, 3},  /* the member count is too high */
		{21, 0}, /* an ID of 0 */
		{21, 1}, /* a duplicate ID */
		{32, 3}, /* an unknown role */
	};
	uint8_t conf[2 * MAX_RAFT_CONF_SIZE] = {0};
	char roles[CONSENSUS_MAX_MEMBERS + 2] = "";

	(void)state;
	for (size_t i = 0; i < SW_COUNT(corruptions); i++) {
		size_t n = encode_raft_conf("VV", conf);

		assert_true(consensus_conf_is_valid(conf, n));
		conf[corruptions[i].offset] = corruptions[i].value;
		assert_false(consensus_conf_is_valid(conf, n));
	}
	/* Try addresses of every length. The first member's address begins at offset 17. */
	for (size_t address_len = 0; address_len <= CONSENSUS_MAX_ADDRESS_LEN + 1; address_len++) {
		encode_raft_conf("V", conf);
		memset(conf + 17, 0, 4);
		memset(conf + 17, 'a', address_len);
		assert_int_equal(consensus_conf_is_valid(conf, 19 + address_len),
				 address_len > 0 && address_len <= CONSENSUS_MAX_ADDRESS_LEN);
	}
	for (size_t n = 0; n <= 20; n++) /* one_voter is 20 bytes plus padding */
		assert_int_equal(consensus_conf_is_valid(one_voter, n), n == 20);
	memcpy(conf, one_voter, sizeof one_voter);
	conf[19] = 2; /* the highest valid role number; libraft calls this role "spare" */
	assert_true(consensus_conf_is_valid(conf, sizeof one_voter));
	memset(roles, 'V', CONSENSUS_MAX_MEMBERS + 1);
	assert_false(consensus_conf_is_valid(conf, encode_raft_conf(roles, conf)));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_complete_frames_of_our_version_are_accepted),
		cmocka_unit_test(an_entry_of_the_maximum_size_is_accepted),
		cmocka_unit_test(headers_that_are_truncated_or_lack_a_term_are_refused),
		cmocka_unit_test(impossible_frames_are_refused),
		cmocka_unit_test(damaged_configurations_are_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
