#!/bin/bash
# Runs docker-py's integration tests against a one-node lab or, with --docker, against a dockerd inside the lab.
# Usage: docker_py.sh [--docker] CHECKOUT [PYTEST_ARGUMENT...]
# CHECKOUT is a copy of github.com/docker/docker-py. Needs python3-pytest, python3-pytest-timeout and python3-paramiko.
# Some tests fail on Docker too, so compare the lines that begin with PASSED (docs/operate/docker.md).
# The counts in the manual are from docker-py's commit afc6d1ee, at API version 1.41.
set -uo pipefail
LAB=${LAB:-dockerpy}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/api/lib.sh
. "$integration_dir/api/lib.sh"
registry=192.168.77.250:5000
engine=swarm
[ "$1" != --docker ] || { engine=docker; shift; }

start_docker() {
	DOCKER_HOST=unix://$work_dir/docker.sock
	echo '{}' >"$work_dir/daemon.json"
	on_node n1 setsid dockerd --config-file "$work_dir/daemon.json" --data-root "$work_dir/data" \
		--exec-root "$work_dir/exec" --pidfile "$work_dir/docker.pid" -H "$DOCKER_HOST" \
		--registry-mirror "http://$registry" --insecure-registry "$registry" >"$work_dir/docker.log" 2>&1 </dev/null &
	trap 'stop_docker; clean_up' EXIT
	within 60 docker_cli version
}
stop_docker() {
	local pid
	pid=$(cat "$work_dir/docker.pid") && kill "$pid" && within 60 process_has_exited "$pid"
}
# The lab has no Internet, so busybox stands in for the tests' images.
publish_images() {
	local name
	for name in alpine:3.10 alpine:latest hello-world:latest; do
		printf 'FROM busybox\nRUN mkdir /var/opt /%s && echo postgres:x:70:70::/: >>/etc/passwd\n' "$name" |
			docker_cli build -q --network none -t "$registry/library/$name" - &&
			docker_cli push "$registry/library/$name" && docker_cli rmi "$registry/library/$name" || return 1
	done
}

start_lab 1 1 --empty
[ $engine = swarm ] || check "Docker starts" start_docker
check "the tests' images are published" publish_images
# Plain containers need a cluster here, and many tests leave theirs.
cat >"$work_dir/keep_cluster.py" <<'PY'
import docker, os, pytest

@pytest.fixture(autouse=True)
def cluster(request):
    client = docker.from_env(version="1.41")
    makes_its_own = "init_swarm" in request.function.__code__.co_names
    is_active = client.info()["Swarm"]["LocalNodeState"] == "active"
    if makes_its_own and is_active:
        client.swarm.leave(force=True)
    elif not makes_its_own and not is_active and os.environ["ENGINE"] == "swarm":
        client.swarm.init("192.168.77.1")
    client.close()
PY
mkdir -p "$DOCKER_CONFIG" && echo '{}' >"$DOCKER_CONFIG/config.json" # the tests save contexts beside it
cd "$1" || exit 1
# These tests name hosts outside the lab.
outside=(--deselect=tests/integration/api_client_test.py::ConnectionTimeoutTest
	--deselect=tests/integration/api_build_test.py::BuildTest::test_build_{streaming,from_stringio})
ENGINE=$engine DOCKER_TEST_API_VERSION=1.41 PYTHONPATH=$PWD:$work_dir on_node n1 /usr/bin/python3 -m pytest \
	-p keep_cluster -p no:cacheprovider --timeout 60 -rpfE --tb=short --ignore tests/ssh --ignore tests/unit "${outside[@]}" "${@:2}"
