/**
 * Keeps the threads of several workers in step (stages.h). What a worker has written before it reaches
 * a stage may be read by the others once they have waited for that stage.
 */
#pragma once

#include "agent/volume/stages.h"
#include "agent/volume/worker.h"

#include <pthread.h>

struct meeting {
	pthread_mutex_t lock;
	stage_record *seats;
	size_t n_seats;
};

void meeting_init(struct meeting *m, size_t n_seats);
void meeting_fini(struct meeting *m);

/* These may run on any thread. */
void meeting_reach(struct meeting *m, size_t seat, unsigned stage);
/** Puts a seat that nobody has taken at the last stage. Returns false if it is taken. */
bool meeting_give_up_on(struct meeting *m, size_t seat);
/** Takes an empty seat, at stage 1. Returns false if it is taken, or has been given up on. */
bool meeting_sit_down(struct meeting *m, size_t seat);
bool meeting_is_past(struct meeting *m, unsigned stage);

/** Waits until the stage is complete or broken, or else returns SW_ETIMEOUT or SW_ECANCELED. */
int meeting_await(struct meeting *m, struct worker *w, unsigned stage, uint64_t timeout_ms,
		  bool *ret_is_complete, struct sw_error *err) SW_MUST_CHECK;
/** How long to sleep between two looks, after a wait of `waited_ms` so far. */
uint64_t meeting_poll_ms(uint64_t waited_ms);
