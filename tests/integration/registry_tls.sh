#!/bin/bash
# Test: functional, 20 s
# Tests pushes and pulls with a registry that uses a private CA and requires client certificates. The agent finds the
# CA's certificate and the client certificate in a Docker-style certs.d directory.
set -uo pipefail
LAB=${LAB:-tls}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
registry_ip=192.168.77.250
registry=$registry_ip:5003 cert_dir=$work_dir/certs.d/$registry_ip:5003
export SWARM_AGENT_OPTIONS="--registry-certs $work_dir/certs.d"

mkdir -p "$work_dir/pki" "$work_dir/blobs" "$work_dir/ctx"
make_ca() { # NAME
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj "/CN=$1" \
		-keyout "$work_dir/pki/$1.key" -out "$work_dir/pki/$1.crt" 2>/dev/null
}
# issue_cert NAME CA EXTENSION: creates a key and a certificate signed by that CA
issue_cert() {
	openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$1" -keyout "$work_dir/pki/$1.key" -out "$work_dir/pki/$1.csr" 2>/dev/null
	openssl x509 -req -in "$work_dir/pki/$1.csr" -CA "$work_dir/pki/$2.crt" -CAkey "$work_dir/pki/$2.key" \
		-CAcreateserial -days 2 \
		-extfile <(echo "$3") -out "$work_dir/pki/$1.crt" 2>/dev/null
}
make_ca server-ca && make_ca client-ca && make_ca other-ca || { record_failure "the CAs could not be created"; exit 1; }
issue_cert registry server-ca "subjectAltName=IP:$registry_ip"
issue_cert agent client-ca "extendedKeyUsage=clientAuth"
issue_cert untrusted other-ca "extendedKeyUsage=clientAuth"

start_lab 1 1
cat >"$work_dir/registry.yml" <<YML
version: 0.1
log: { level: warn }
storage: { filesystem: { rootdirectory: $work_dir/blobs } }
http:
  addr: "$registry"
  tls: { certificate: $work_dir/pki/registry.crt, key: $work_dir/pki/registry.key, clientcas: [$work_dir/pki/client-ca.crt] }
YML
on_registry_host() { nsenter --net="/run/netns/swl-$LAB-reg" "$@"; }
nsenter --net="/run/netns/swl-$LAB-reg" docker-registry serve "$work_dir/registry.yml" >"$work_dir/registry.log" 2>&1 &
background_pids+=($!)
registry_is_up() {
	on_registry_host curl -sf --cacert "$work_dir/pki/server-ca.crt" \
		--cert "$work_dir/pki/agent.crt" --key "$work_dir/pki/agent.key" "https://$registry/v2/"
}
check "the registry answers a client that presents a certificate" within 10 registry_is_up
printf 'FROM scratch\nADD Dockerfile /\nCMD ["x"]\n' >"$work_dir/ctx/Dockerfile"
check "an image is built" ctl n1 image build -q -t $registry/team/app:1 "$work_dir/ctx"
push() { ctl n1 image push $registry/team/app:1; }
pull() { ctl n1 image pull $registry/team/app:1; }

check "the error for an unknown CA says where to install the CA's certificate" \
	output_matches "certificate.*certs\.d/$registry/ca\.crt" not push
mkdir -p "$cert_dir"
cp "$work_dir/pki/other-ca.crt" "$cert_dir/ca.crt"
check "the push fails with the wrong CA" output_matches "certificate" not push
cp "$work_dir/pki/server-ca.crt" "$cert_dir/second.crt"
check "with the right CA, the push still needs a client certificate" output_matches "certificate" not push
cp "$work_dir/pki/agent.crt" "$cert_dir/client.cert"
check "the error for a missing key names the file" output_matches "client\.key is missing" not push
cp "$work_dir/pki/untrusted.key" "$cert_dir/client.key"
check "the error for a mismatched key names both files" \
	output_matches "client\.key is not the key for .*client\.cert" not push
cp "$work_dir/ctx/Dockerfile" "$cert_dir/client.cert"
check "the error for an invalid certificate names the file" output_matches "client\.cert.*no certificate" not push
cp "$work_dir/pki/untrusted.crt" "$cert_dir/client.cert"
check "the push fails if the registry rejects the client certificate" output_matches "certificate|tls" not push
cp "$work_dir/pki/agent.crt" "$cert_dir/client.cert"
cp "$work_dir/pki/agent.key" "$cert_dir/client.key"
check "the push succeeds with the right CA and a valid client certificate" push
cp "$work_dir/pki/untrusted.crt" "$cert_dir/a.cert"
cp "$work_dir/pki/untrusted.key" "$cert_dir/a.key"
check "given two client certificates, the agent picks the one that the registry trusts" push
rm "$cert_dir"/client.*
check "the push fails if the agent has only an untrusted certificate" output_matches "certificate" not push
mv "$cert_dir/a.cert" "$cert_dir/client.cert"
mv "$cert_dir/a.key" "$cert_dir/client.key"
cp "$work_dir/pki/agent.crt" "$cert_dir/z.cert"
cp "$work_dir/pki/agent.key" "$cert_dir/z.key"
ctl n1 image rm $registry/team/app:1 >/dev/null
ctl n1 image prune -a --build-cache >/dev/null
check "a pull also picks the trusted client certificate" pull
check "skopeo works with the same certificate directory" \
	on_registry_host skopeo inspect --cert-dir "$cert_dir" "docker://$registry/team/app:1"
rm "$cert_dir/second.crt"
check "removing a CA takes effect immediately" output_matches "certificate" not push
cp "$work_dir/pki/server-ca.crt" "$cert_dir/second.crt"
check "the push succeeds once the CA is back" push
mv "$work_dir/certs.d/$registry" "$work_dir/certs.d/$registry_ip:5004"
check "certificates for another port are not used" output_matches "certificate" not push

finish_test
