/**
 * Turns Docker's requests for devices into reservations. A device is a generic resource whose kind
 * is VENDOR/CLASS, as in the Container Device Interface (CDI): "nvidia.com/gpu".
 */
#pragma once

#include "base/error.h"
#include "proto/types.pb-c.h"

enum { DEVICE_COUNT_UNSET = 0, DEVICE_COUNT_ALL = -1 };

struct device_request {
	const char *driver;         /* may be NULL */
	char **capabilities, **ids; /* string vectors */
	int64_t count;
};
void device_request_fini(struct device_request *r);

int device_request_reserve(const struct device_request *r, Pb__TaskSpec *task,
			   struct sw_error *err) SW_MUST_CHECK;
/** Whether the text has the form VENDOR/CLASS=NAME. */
bool device_is_cdi_name(const char *text);
/** Reserves the device that such a text names. The name "all" stands for all of its kind. */
void device_reserve_by_cdi_name(const char *text, Pb__TaskSpec *task);
/**
 * Stands in for NVIDIA's runtime: unless the task reserves GPUs already, it gets those in
 * `visible`, the value of its variable NVIDIA_VISIBLE_DEVICES.
 */
void device_reserve_for_nvidia_runtime(const char *visible, Pb__TaskSpec *task);

bool device_is_cdi_kind(const char *kind);
/** Returns "gpu" for "nvidia.com/gpu", and also for "gpu". */
const char *device_class_of(const char *kind);
/** Lists a task's generic resources as "KIND=NAME, KIND=AMOUNT". The caller frees the result. */
char *device_list_of_task(const Pb__Task *t);
