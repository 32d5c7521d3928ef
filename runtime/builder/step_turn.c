#include "runtime/builder/step_turn.h"

#include "base/strmap.h"

#include <pthread.h>
#include <unistd.h>

enum { POLL_US = 10000 }; /* a canceled build only sets a flag */

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct sw_strmap taken_keys;

bool step_turn_take(const struct step *s, const char *key)
{
	for (;;) {
		pthread_mutex_lock(&lock);
		bool was_free = sw_strmap_set(&taken_keys, key, &taken_keys) == NULL;

		pthread_mutex_unlock(&lock);
		if (was_free || step_is_canceled(s))
			return was_free;
		usleep(POLL_US);
	}
}

void step_turn_release(const char *key)
{
	pthread_mutex_lock(&lock);
	sw_strmap_remove(&taken_keys, key);
	pthread_mutex_unlock(&lock);
}
