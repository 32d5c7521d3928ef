#include "tests/lib/msg_text.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

/* ---- writing ---- */

static size_t type_size(ProtobufCType type)
{
	switch (type) {
	case PROTOBUF_C_TYPE_BYTES:
		return sizeof(ProtobufCBinaryData);
	case PROTOBUF_C_TYPE_STRING:
	case PROTOBUF_C_TYPE_MESSAGE:
	case PROTOBUF_C_TYPE_INT64:
	case PROTOBUF_C_TYPE_SINT64:
	case PROTOBUF_C_TYPE_UINT64:
	case PROTOBUF_C_TYPE_FIXED64:
	case PROTOBUF_C_TYPE_DOUBLE:
		return 8;
	default:
		return 4;
	}
}

static void put_bytes(const uint8_t *p, size_t n, struct sw_buf *out)
{
	for (size_t i = 0; i < n; i++)
		if (p[i] == 0 || p[i] >= 0x7f || (p[i] < ' ' && p[i] != '\n' && p[i] != '\t')) {
			sw_buf_addf(out, "<%zu bytes>", n);
			return;
		}
	if (n > 10 && memcmp(p, "-----BEGIN", 10) == 0) { /* PEM data differs on each run */
		sw_buf_addf(out, "<%.*s>", (int)strcspn((const char *)p, "\n"), p);
		return;
	}
	sw_buf_add_char(out, '"');
	for (size_t i = 0; i < n; i++) {
		if (p[i] == '\n') {
			sw_buf_add_str(out, "\\n");
			continue;
		}
		if (p[i] == '"' || p[i] == '\\')
			sw_buf_add_char(out, '\\');
		sw_buf_add_char(out, (char)p[i]);
	}
	sw_buf_add_char(out, '"');
}

static void put_value(const ProtobufCFieldDescriptor *f, const void *p, struct sw_buf *out)
{
	const ProtobufCBinaryData *bytes = p;
	const ProtobufCEnumValue *e;

	if (f->type == PROTOBUF_C_TYPE_MESSAGE) {
		sw_buf_addf(out, "%s {", f->name);
		msg_text_append(*(ProtobufCMessage *const *)p, out);
		sw_buf_add_str(out, " }");
		return;
	}
	sw_buf_addf(out, "%s: ", f->name);
	switch (f->type) {
	case PROTOBUF_C_TYPE_STRING:
		sw_buf_addf(out, "\"%s\"", *(char *const *)p);
		break;
	case PROTOBUF_C_TYPE_BYTES:
		put_bytes(bytes->data, bytes->len, out);
		break;
	case PROTOBUF_C_TYPE_ENUM:
		e = protobuf_c_enum_descriptor_get_value(f->descriptor, *(const int *)p);
		sw_buf_add_str(out, e != NULL ? e->name : "?");
		break;
	case PROTOBUF_C_TYPE_BOOL:
		sw_buf_add_str(out, *(const protobuf_c_boolean *)p ? "true" : "false");
		break;
	case PROTOBUF_C_TYPE_DOUBLE:
		sw_buf_addf(out, "%g", *(const double *)p);
		break;
	case PROTOBUF_C_TYPE_FIXED64:
		sw_buf_add_str(out, sw_id_format(*(const uint64_t *)p).text);
		break;
	default:
		if (type_size(f->type) == 8)
			sw_buf_addf(out, "%lld", *(const long long *)p);
		else
			sw_buf_addf(out, "%d", *(const int *)p);
	}
}

static bool field_is_set(const ProtobufCMessage *m, const ProtobufCFieldDescriptor *f,
			 const char *p)
{
	if ((f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0)
		return *(const uint32_t *)((const char *)m + f->quantifier_offset) == f->id;
	switch (f->type) {
	case PROTOBUF_C_TYPE_STRING:
		return !sw_is_empty(*(char *const *)p);
	case PROTOBUF_C_TYPE_BYTES:
		return ((const ProtobufCBinaryData *)p)->len > 0;
	case PROTOBUF_C_TYPE_MESSAGE:
		return *(void *const *)p != NULL;
	default:
		return type_size(f->type) == 8 ? *(const uint64_t *)p != 0
					       : *(const uint32_t *)p != 0;
	}
}

static void put_field(const ProtobufCMessage *m, const ProtobufCFieldDescriptor *f,
		      struct sw_buf *out)
{
	const char *p = (const char *)m + f->offset;
	size_t n = 1;

	if (f->label == PROTOBUF_C_LABEL_REPEATED) {
		n = *(const size_t *)((const char *)m + f->quantifier_offset);
		p = *(char *const *)p;
	} else if (!field_is_set(m, f, p)) {
		return;
	}
	for (; n > 0; n--, p += type_size(f->type)) {
		if (out->len > 0 && out->data[out->len - 1] != '\n')
			sw_buf_add_char(out, ' ');
		put_value(f, p, out);
	}
}

void msg_text_append(const ProtobufCMessage *m, struct sw_buf *out)
{
	for (unsigned i = 0; i < m->descriptor->n_fields; i++)
		put_field(m, &m->descriptor->fields[i], out);
}

void msg_text_append_diff(const ProtobufCMessage *before, const ProtobufCMessage *after,
			  struct sw_buf *out)
{
	for (unsigned i = 0; i < before->descriptor->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &before->descriptor->fields[i];
		sw_auto(sw_buf) struct sw_buf before_text = SW_BUF_INIT(out->max),
					      after_text = SW_BUF_INIT(out->max);

		put_field(before, f, &before_text);
		put_field(after, f, &after_text);
		if (sw_streq(sw_buf_str(&before_text), sw_buf_str(&after_text)))
			continue;
		if (after_text.len == 0) {
			sw_buf_addf(out, " -%s", f->name);
		} else if (before_text.len > 0 && f->type == PROTOBUF_C_TYPE_MESSAGE &&
			   f->label != PROTOBUF_C_LABEL_REPEATED) {
			sw_buf_addf(out, " %s {", f->name);
			msg_text_append_diff(*(void *const *)((const char *)before + f->offset),
					     *(void *const *)((const char *)after + f->offset),
					     out);
			sw_buf_add_str(out, " }");
		} else {
			put_field(after, f, out);
		}
	}
}

/* ---- reading ---- */

static _Noreturn void syntax_error(const char *problem, const char *position)
{
	fprintf(stderr, "%s: %.80s\n", problem, position);
	abort();
}

static const char *skip_space(const char *s)
{
	return s + strspn(s, " ");
}

/* Reads a word or a quoted string. The caller frees the result. */
static char *read_word(const char **cursor)
{
	struct sw_buf b = SW_BUF_INIT(1 << 20);
	const char *p = skip_space(*cursor);

	if (*p == '"') {
		for (p++; *p != '"'; p++) {
			bool is_escaped = *p == '\\';

			if (is_escaped)
				p++;
			if (*p == 0)
				syntax_error("unterminated string", *cursor);
			const char *letters = "nte",
				   *letter = is_escaped ? strchr(letters, *p) : NULL;

			sw_buf_add_char(&b, letter != NULL ? "\n\t\033"[letter - letters] : *p);
		}
		p++;
	} else {
		for (; *p != 0 && (isalnum((unsigned char)*p) || strchr("_.-", *p) != NULL); p++)
			sw_buf_add_char(&b, *p);
	}
	*cursor = skip_space(p);
	return sw_buf_take(&b);
}

uint64_t msg_text_parse_id(const char *word)
{
	char *end;
	uint64_t id = strtoull(word, &end, 36);

	if (*word == 0 || *end != 0 || id == UINT64_MAX)
		syntax_error("invalid ID", word);
	return id;
}

static void read_fields(ProtobufCMessage *message, const char **cursor);

static void read_value(const ProtobufCFieldDescriptor *f, void *p, const char **cursor)
{
	const ProtobufCEnumValue *e;
	sw_autofree char *word = NULL;

	if (f->type == PROTOBUF_C_TYPE_MESSAGE) {
		if (**cursor != '{')
			syntax_error("expected {", *cursor);
		++*cursor;
		if (*(void **)p == NULL)
			*(void **)p = msg_new(f->descriptor);
		read_fields(*(void **)p, cursor);
		if (**cursor != '}')
			syntax_error("expected }", *cursor);
		*cursor = skip_space(*cursor + 1);
		return;
	}
	if (**cursor != ':')
		syntax_error("expected a colon", *cursor);
	++*cursor;
	word = read_word(cursor);
	switch (f->type) {
	case PROTOBUF_C_TYPE_STRING:
		*(char **)p = take_ptr(&word);
		break;
	case PROTOBUF_C_TYPE_BYTES:
		*(ProtobufCBinaryData *)p =
			(ProtobufCBinaryData){strlen(word), (uint8_t *)sw_strdup(word)};
		break;
	case PROTOBUF_C_TYPE_ENUM:
		e = protobuf_c_enum_descriptor_get_value_by_name(f->descriptor, word);
		if (e == NULL && (*word < '0' || *word > '9'))
			syntax_error("no such enum value", word);
		*(int *)p = e != NULL ? e->value : atoi(word); /* any number is accepted */
		break;
	case PROTOBUF_C_TYPE_BOOL:
		*(protobuf_c_boolean *)p = sw_streq(word, "true");
		break;
	case PROTOBUF_C_TYPE_DOUBLE:
		*(double *)p = strtod(word, NULL);
		break;
	case PROTOBUF_C_TYPE_FIXED64:
		*(uint64_t *)p = msg_text_parse_id(word);
		break;
	default:
		if (type_size(f->type) == 8)
			*(long long *)p = strtoll(word, NULL, 0);
		else
			*(int *)p = (int)strtoll(word, NULL, 0);
	}
}

/*
 * Resets a field to its default. The old value, along with its item count or oneof case, is moved
 * into a scratch message. Freeing that message frees the value, whatever its type.
 */
static void clear_field(ProtobufCMessage *m, const ProtobufCFieldDescriptor *f)
{
	bool is_list = f->label == PROTOBUF_C_LABEL_REPEATED;
	sw_automsg ProtobufCMessage *empty = msg_new(m->descriptor),
				    *scratch = msg_new(m->descriptor);
	const struct {
		size_t offset, size;
	} parts[] = {
		{f->offset, is_list ? sizeof(void *) : type_size(f->type)},
		{f->quantifier_offset, is_list ? sizeof(size_t) : sizeof(uint32_t)},
	};

	for (size_t i = 0; i < SW_COUNT(parts) && parts[i].offset != 0; i++) {
		memcpy((char *)scratch + parts[i].offset, (char *)m + parts[i].offset,
		       parts[i].size);
		memcpy((char *)m + parts[i].offset, (char *)empty + parts[i].offset, parts[i].size);
	}
}

static void read_fields(ProtobufCMessage *message, const char **cursor)
{
	const ProtobufCMessageDescriptor *d = message->descriptor;
	sw_autofree bool *list_was_cleared = sw_new_n(bool, d->n_fields + 1); /* per field */
	char *base = (char *)message;

	for (*cursor = skip_space(*cursor); **cursor != 0 && **cursor != '}';) {
		const char *position = *cursor;
		sw_autofree char *name = read_word(cursor);
		const ProtobufCFieldDescriptor *f =
			protobuf_c_message_descriptor_get_field_by_name(d, name + (*name == '-'));

		if (f == NULL)
			syntax_error("no such field", position);
		if (*name == '-') {
			clear_field(message, f);
			continue;
		}
		if (f->label == PROTOBUF_C_LABEL_REPEATED) {
			size_t *n = (size_t *)(base + f->quantifier_offset),
			       size = type_size(f->type);
			char **list = (char **)(base + f->offset);

			/* Discard the list's old items before adding the first new one. */
			if (!list_was_cleared[f - d->fields])
				clear_field(message, f);
			list_was_cleared[f - d->fields] = true;
			*list = sw_realloc(*list, (*n + 1) * size);
			memset(*list + *n * size, 0, size);
			read_value(f, *list + (*n)++ * size, cursor);
			continue;
		}
		if (f->type != PROTOBUF_C_TYPE_MESSAGE)
			clear_field(message, f);
		if ((f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0)
			*(uint32_t *)(base + f->quantifier_offset) = f->id;
		read_value(f, base + f->offset, cursor);
	}
}

void msg_text_edit(void *m, const char *text)
{
	read_fields(m, &text);
	if (*text != 0)
		syntax_error("expected a field", text);
}

void *msg_text_read(const ProtobufCMessageDescriptor *d, const char *text)
{
	void *m = msg_new(d);

	msg_text_edit(m, text);
	return m;
}
