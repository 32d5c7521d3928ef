/** The file with the keys of an S3 repository, which --credentials names. */
#pragma once

#include "base/error.h"
#include "proto/volume.pb-c.h"

/** Adds the variables in `text` to spec->env. No message quotes a value. */
int credentials_parse(const char *text, Pb__BackupTargetSpec *spec,
		      struct sw_error *err) SW_MUST_CHECK;
/** Returns a text from which credentials_parse gets spec->env again. The caller frees it. */
char *credentials_format(const Pb__BackupTargetSpec *spec);
