#include "manager/control/subject.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"

Pb__Kind subject_kind_of(const char *method)
{
	static const struct {
		const char *method_prefix;
		Pb__Kind kind;
	} subjects[] = {
		{"Stack", PB__KIND__KIND_STACK},         {"Service", PB__KIND__KIND_SERVICE},
		{"Network", PB__KIND__KIND_NETWORK},     {"Secret", PB__KIND__KIND_SECRET},
		{"Config", PB__KIND__KIND_CONFIG},       {"Volume", PB__KIND__KIND_VOLUME},
		{"HttpMaintain", PB__KIND__KIND_SERVICE}};

	for (size_t i = 0; i < SW_COUNT(subjects); i++)
		if (sw_skip_prefix(method, subjects[i].method_prefix) != NULL)
			return subjects[i].kind;
	return 0;
}

static const void *field_of(const ProtobufCMessage *m, const char *name, ProtobufCType type)
{
	const ProtobufCFieldDescriptor *f =
		protobuf_c_message_descriptor_get_field_by_name(m->descriptor, name);

	if (f == NULL || f->type != type || f->label == PROTOBUF_C_LABEL_REPEATED)
		return NULL;
	return (const char *)m + f->offset;
}

char **subject_refs_in(const ProtobufCMessage *request)
{
	char *const *ref = field_of(request, "ref", PROTOBUF_C_TYPE_STRING)
				   ?: field_of(request, "volume", PROTOBUF_C_TYPE_STRING);
	const uint64_t *id = field_of(request, "id", PROTOBUF_C_TYPE_FIXED64);
	char **refs = NULL;

	if (ref != NULL && !sw_is_empty(*ref))
		refs = sw_strv_add(refs, *ref);
	if (id != NULL && *id != 0)
		refs = sw_strv_add(refs, sw_id_format(*id).text);
	return refs;
}
