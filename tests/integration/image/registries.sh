#!/bin/bash
# Test: functional, 90 s
# Pushes to, pulls from and deploys from mocks of the hosted registries (hosted_registry.py). Also tests logins by
# repository, the node's credential helper, proxies, and the messages for common failures.
set -uo pipefail
LAB=${LAB:-hosted}
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
export DOCKER_CONFIG=$work_dir/docker
modes=(hub ghcr ecr acr gar gitlab nginx alias proxy storage)
declare -A host
for i in "${!modes[@]}"; do host[${modes[i]}]=192.168.77.250:$((5100 + i)); done
hub=${host[hub]} ecr=${host[ecr]} gitlab=${host[gitlab]}
SWARM_AGENT_OPTIONS="$(printf -- '--insecure-registry %s ' "${host[@]}" far.invalid)
	--registry-credential-helper $ecr=$work_dir/helper
	--https-proxy http://${host[proxy]} --no-proxy 192.168.77.0/24"
export SWARM_AGENT_OPTIONS SWARM_AGENT_ENV="http_proxy= HTTP_PROXY=http://${host[proxy]}"

mock() { on_node n1 curl -sf --noproxy '*' "http://${host[$1]}/test/$2"; } # MODE PATH
login() { ctl n1 login -u "$1" -p "$1-secret" "${@:2}"; } # USER [OPTION...] HOST
set_config() { install -D /dev/stdin "$DOCKER_CONFIG/config.json" <<<"$1"; }
set_helper() { printf '#!/bin/sh\n%s\n' "$1" | install /dev/stdin "$work_dir/helper"; }
# publish IMAGE [BYTES]: pushes an image with a new layer of that size, and removes it from the node.
publish() {
	head -c "${2:-200000}" /dev/urandom >"$work_dir/context/noise"
	ctl n1 image build -q -t "$1" "$work_dir/context" && ctl n1 image push "$1" && forget "$1"
}
forget() {
	ctl n1 image rm -f "$1" && ctl n1 image prune --build-cache &&
		output_matches "no image named" not ctl n1 image inspect "$1"
}
deploy() { # STACK IMAGE [OPTION...]
	echo "services: { app: { image: '$2', command: sleep 100000, network_mode: host, stop_signal: KILL } }" \
		>"$work_dir/stack.yml"
	ctl n1 stack deploy -d -c "$work_dir/stack.yml" "${@:3}" "$1"
}
runs() { deploy "$@" && within 20 has_running_tasks n1 "$1_app" 1; }
task_fails_with() { # PATTERN STACK IMAGE [OPTION...]
	deploy "${@:2}" && within 30 output_matches "$1" ctl n1 service ps --no-trunc "$2_app" && ctl n1 stack rm "$2"
}

start_lab 1 1
nsenter --net="/run/netns/swl-$LAB-reg" \
	python3 "$integration_dir/image/hosted_registry.py" 192.168.77.250 5100 "${modes[@]}" &
background_pids+=($!)
nsenter --net="/run/netns/swl-$LAB-n1" python3 "$integration_dir/image/hosted_registry.py" 127.0.0.1 5100 nginx &
background_pids+=($!)
within 30 mock storage received || exit 1
mkdir "$work_dir/context"
printf 'FROM busybox\nCOPY noise /\n' >"$work_dir/context/Dockerfile"

for mode in hub ghcr ecr acr gar gitlab nginx; do
	echo "== $mode"
	image=${host[$mode]}/ann/app:1
	if [ "$mode" = acr ]; then
		set_config '{"auths": {"'"${host[acr]}"'": {"auth": "MDAwMDo=", "identitytoken": "ann+refresh"}}}'
	else
		check "$mode: login" output_is "Login Succeeded" login ann "${host[$mode]}"
	fi
	# These two limit a request's size, so their layer is larger than the agent's largest chunk.
	case $mode in ghcr | nginx) mib=10 ;; *) mib=3 ;; esac
	check "$mode: push of a $mib MiB layer" publish "$image" $((mib << 20))
	extra_mib=$((($(mock "$mode" received) >> 20) - mib)) # the base image
	check "$mode: the layer traveled once, with $extra_mib MiB more" test $((extra_mib >= 0 && extra_mib < 3)) = 1
	check "$mode: pull" ctl n1 image pull "$image"
	check "$mode: the image is removed again" forget "$image"
	check "$mode: deploy" runs "$mode" "$image" --with-registry-auth
done
list_containers >"$work_dir/containers"

echo "== logins by repository"
login admin "$gitlab" >/dev/null
for name in ann/app:2 ann/app:3 ann/app:4 ann/public:1 bob/app:1; do
	check "$name is pushed" publish "$gitlab/$name"
done
login bob "$gitlab" >/dev/null
check "another project is deployed with its own login" runs bob "$gitlab/bob/app:1" --with-registry-auth
set_config '{}'
check "the first project still pulls" runs ann2 "$gitlab/ann/app:2"
login ann "$gitlab" >/dev/null
mock gitlab expire/ann
check "an expired login does not block a public image" runs public "$gitlab/ann/public:1" --with-registry-auth
check "an expired login is reported" \
	task_fails_with "pull $gitlab/ann/app.*401.*expired.*swarmctl login $gitlab.*registry-auth" \
	expired "$gitlab/ann/app:3"
login admin --cluster "$gitlab" >/dev/null
set_config '{}'
check "the host's login stands in for the expired one" runs ann4 "$gitlab/ann/app:4"
check "'logout --cluster' needs no local login" ctl n1 logout --cluster "$gitlab"
check "it removes all logins of that host" output_lacks "$gitlab" ctl n1 registry ls

echo "== the node's credential helper"
login ann "$ecr" >/dev/null
check "an image is pushed" publish "$ecr/ann/app:2"
mock ecr expire/ann
check "a missing helper is reported" output_matches "401.*helper.*No such file" not ctl n1 image pull "$ecr/ann/app:2"
set_helper 'exit 3'
check "a failing helper is reported" output_matches "401.*helper.*status 3" not ctl n1 image pull "$ecr/ann/app:2"
set_helper 'echo password'
check "wrong output is reported" output_matches "helper: expected JSON" not ctl n1 image pull "$ecr/ann/app:2"
set_helper "[ \"\$1 \$(cat)\" = 'get $ecr' ] && echo '{\"Username\": \"AWS\", \"Secret\": \"AWS-secret\"}'"
check "the helper replaces an expired password" runs renewed "$ecr/ann/app:2"
check "it does not make a wrong login look right" output_matches "401" not login ann "$ecr"

echo "== redirects and proxies"
login ann "$hub" >/dev/null
check "a public image is pushed" publish "$hub/ann/public:1"
check "it is pulled through a registry that redirects" ctl n1 image pull "${host[alias]}/public:1"
check "no upload has used the proxy so far" output_is 0 mock proxy received
check "a push goes through the proxy" publish far.invalid/app:1
check "so does a pull" ctl n1 image pull far.invalid/app:1
check "loopback bypasses the proxy, which would answer 404" output_matches 401 not ctl n1 image pull 127.0.0.1:5100/x
for option in https-proxy=nowhere no-proxy=example.org:443 registry-credential-helper=program; do
	check "--$option is refused" \
		output_matches "${option%=*}.*expected" not "$(cat "$run_dir/bin")/swarm-agentd" --check "--$option"
done

echo "== failures"
check "a wrong password is reported" \
	output_matches "$hub.* 401; check the user name and password" not ctl n1 login -u ann -p wrong "$hub"
check "an image is pushed" publish "$hub/ann/app:2"
mock hub fault/cut
check "a connection that is cut in a layer is reported" \
	task_fails_with "pull $hub/ann/app.*registry http://$hub: .*broke off.*try again" cut "$hub/ann/app:2"
mock hub fault/limit
check "a rate limit is reported" \
	task_fails_with "pull $hub/ann/app.*again in 3600 s.*$hub answered 429.*use a mirror" limit "$hub/ann/app:2"
check "the first tasks have kept their processes" output_is 7 grep -cxFf "$work_dir/containers" <(list_containers)
finish_test
