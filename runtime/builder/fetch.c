/* Downloads a URL into memory with libcurl, for the ADD instruction of a Dockerfile. */
#include "runtime/builder/fetch.h"

#include "base/buf.h"
#include "base/curl.h"
#include "base/mem.h"

static size_t fetch_on_body(char *p, size_t size, size_t n, void *ctx)
{
	return sw_buf_add(ctx, p, size * n) ? size * n : 0;
}

int bld_fetch(const char *url, size_t max_bytes, const atomic_bool *cancel, char **ret,
	      size_t *ret_n, struct sw_error *err)
{
	struct sw_buf body = SW_BUF_INIT(max_bytes);
	char error_text[CURL_ERROR_SIZE] = "";
	const struct curl_lib *lib;
	CURLcode result;
	CURL *handle;
	int rc = sw_curl_open(&lib, &handle, err);

	if (rc != 0)
		return rc;
	sw_curl_prepare(lib, handle, url, error_text, cancel);
	lib->easy_setopt(handle, CURLOPT_FAILONERROR, 1L);
	lib->easy_setopt(handle, CURLOPT_WRITEFUNCTION, fetch_on_body);
	lib->easy_setopt(handle, CURLOPT_WRITEDATA, &body);
	result = lib->easy_perform(handle);
	lib->easy_cleanup(handle);
	if (result != CURLE_OK) {
		bool too_big = body.overflow;

		sw_buf_fini(&body);
		if (result == CURLE_ABORTED_BY_CALLBACK)
			return sw_fail(err, SW_ECANCELED, "canceled");
		if (too_big)
			return sw_fail(err, SW_ETOOBIG, "%s is larger than %zu bytes", url,
				       max_bytes);
		return sw_fail(err, SW_EUNAVAIL, "%s: %s", url,
			       *error_text != 0 ? error_text : lib->easy_strerror(result));
	}
	*ret_n = body.len;
	sw_buf_add_char(&body, 0);
	*ret = sw_buf_take(&body);
	return 0;
}
