#!/bin/bash
# Test: functional, 20 s
# Tests that the name of a built image means its newest build, also on a node that has an older one.
set -uo pipefail
LAB=${LAB:-rebuilt}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

base=192.168.77.250:5000/base
# BUILDER is a command that builds, such as `forwarded n2`.
forwarded() { laptop image build -q --on "$@"; } # NODE ARGS...
direct() { ctl "$1" image build -q "${@:2}"; }   # NODE ARGS...
build_base() { echo "$1" >base/version && "${@:2}" -t "$base" "$PWD/base"; } # VERSION BUILDER...
version_of() { # IMAGE BUILDER...
	rm -rf result
	echo "FROM $1" >reader/Dockerfile
	"${@:2}" -o "$PWD/result" "$PWD/reader" >/dev/null && cat result/version
}
id_of() { ctl "$1" image inspect "$2" | grep -m 1 -o 'sha256:[0-9a-f]*'; } # NODE IMAGE

start_lab 2 1
cd "$work_dir" && mkdir base reader || exit 1
printf 'FROM scratch\nCOPY version /\n' >base/Dockerfile

check "the manager builds a base, and then the worker" eval 'build_base 1 direct n1 && build_base 2 forwarded n2'
check "the manager builds the first again, from its cache" build_base 1 direct n1
check "that takes the name back" output_is 1 version_of $base forwarded n2
check "the worker builds a third" build_base 3 forwarded n2
check "FROM on the manager gets it" output_is 3 version_of $base direct n1
check "the worker builds a fourth, which the manager tags" \
	eval "build_base 4 forwarded n2 && ctl n1 image tag $base tagged"
check "the tag is on the fourth" output_is 4 version_of tagged direct n1
check "the worker builds a fifth, which the manager pushes" eval "build_base 5 forwarded n2 && ctl n1 image push $base"
check "the registry has the fifth" output_matches "$(id_of n2 $base)" \
	on_node n1 skopeo inspect --raw --tls-verify=false docker://$base
check "the worker's own user builds a sixth" build_base 6 direct n2
check "that user gets it" output_is 6 version_of $base direct n2
check "the cluster's builds don't" output_is 5 version_of $base forwarded n2

echo "== one service's image is another's context"
cat >compose.yml <<'YML'
name: shop
services:
  base: {build: base}
  app: {build: {context: app, additional_contexts: {base: "service:base"}}}
YML
mkdir app
printf 'FROM base\nLABEL app=1\n' >app/Dockerfile
check "each was last built on another node" eval "forwarded n2 -t shop-base '$PWD/base' &&
	forwarded n1 -t shop-app --build-context base=docker-image://shop-base '$PWD/app'"
echo 7 >base/version
check "both are built after an edit" laptop compose build
check "the second has the edit" output_is 7 version_of shop-app direct n1

echo "== a service's image is FROM that of a later service, which another node builds"
cat >compose.yml <<YML
name: chain
services:
  app: {build: app, deploy: {placement: {constraints: [node.hostname==n1]}}}
  base: {build: base, image: "$base", deploy: {placement: {constraints: [node.hostname==n2]}}}
YML
printf 'FROM %s\nLABEL app=1\n' $base >app/Dockerfile
echo 8 >base/version
check "both are built with one command" laptop compose build
check "the first has the second's edit" output_is 8 version_of chain-app direct n1
finish_test
