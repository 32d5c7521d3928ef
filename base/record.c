#include "base/record.h"

#include "base/fs.h"
#include "base/json.h"
#include "base/log.h"
#include "base/mem.h"

#include <errno.h>
#include <jansson.h>

static int classify_failure(const struct sw_error *why)
{
	if (why->sys_errno == ENOENT || why->sys_errno == ENOTDIR || why->sys_errno == ENAMETOOLONG)
		return SW_ENOTFOUND;
	if (why->code == SW_ETOOBIG)
		return SW_ECORRUPT;
	return SW_EIO;
}

int sw_record_read(const char *path, size_t max_bytes, char **ret, size_t *ret_n,
		   struct sw_error *err)
{
	struct sw_error why = {0};

	*ret = NULL;
	if (sw_read_file(path, max_bytes, ret, ret_n, &why) == 0)
		return 0;
	why.code = classify_failure(&why);
	if (err != NULL)
		*err = why;
	return why.code;
}

int sw_record_read_optional(const char *path, size_t max_bytes, char **ret, struct sw_error *err)
{
	struct sw_error why;
	int rc = sw_record_read(path, max_bytes, ret, NULL, &why);

	if (rc == 0 || rc == SW_ENOTFOUND)
		return 0;
	if (err != NULL)
		*err = why;
	return rc;
}

int sw_record_read_json(const char *path, size_t max_bytes, json_t **ret, struct sw_error *err)
{
	sw_autofree char *text = NULL;
	sw_autojson json_t *json = NULL;
	size_t n = 0;
	int rc = sw_record_read(path, max_bytes, &text, &n, err);

	*ret = NULL;
	if (rc != 0)
		return rc;
	json = json_loadb(text, n, 0, NULL);
	if (!json_is_object(json))
		return sw_fail(err, SW_ECORRUPT, "%s is not valid JSON", path);
	*ret = take_ptr(&json);
	return 0;
}

bool sw_record_is_usable(int rc, const struct sw_error *err)
{
	if (rc == SW_EIO)
		sw_warn("continuing without a record that can't be read", SW_ERR(err));
	return rc == 0;
}
