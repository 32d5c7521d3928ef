#!/bin/bash
# Test: functional, 50 s
# Volumes: driver options, initial contents, lifetime, and errors.
set -uo pipefail
LAB=${LAB:-volumes}
. "$(dirname "$(readlink -f "$0")")/lib.sh"

# task_root SERVICE: prints the root directory of the service's first task, as this host sees it
task_root() {
	local id node
	read -r id node < <(ctl n1 service ps "$1" --no-trunc --filter desired-state=running --format '{{.ID}} {{.Node}}' | head -n 1)
	list_containers "$node" | awk -v id="$id" '$1 == id { print "/proc/" $2 "/root" }'
}
read_file() { cat "$(task_root "$1")$2"; } # SERVICE FILE
mount_info() { # SERVICE DIR: prints the type and options of the mount at that directory
	awk -v target="$2" '$2 == target { print $3, $4 }' "$(dirname "$(task_root "$1")")/mounts"
}
write_file() { # SERVICE FILE TEXT
	local proc_dir
	proc_dir=$(dirname "$(task_root "$1")")
	nsenter -t "${proc_dir#/proc/}" -m -- /bin/busybox sh -c "echo $3 >$2"
}
data_dir() { echo "/var/lib/swarm-lab/$LAB/$1/volumes/$2/_data"; } # NODE VOLUME
task_is_rejected() { # SERVICE PATTERN: succeeds if a task was rejected with a matching error
	output_matches "^rejected .*$2" ctl n1 service ps "$1" --no-trunc --format '{{.CurrentState}} {{.Error}}'
}

start_lab 2 1
mkdir -p "$work_dir/srv/sub"
echo from-host >"$work_dir/srv/file"
echo deep >"$work_dir/srv/sub/file"

echo "== kinds of volumes"
cat >"$work_dir/stack.yml" <<YML
x-on-n2: &on-n2 { placement: { constraints: [node.hostname == n2] } }
services:
  web:
    image: busybox
    command: sleep 100000
    init: true
    volumes:
      - { type: volume, source: plain, target: /etc }
      - { type: volume, source: nocopy, target: /var, volume: { nocopy: true } }
      - { type: volume, source: mem, target: /mem }
      - { type: volume, source: hostdir, target: /hostdir }
      - { type: volume, source: hostdir, target: /deep, volume: { subpath: sub } }
      - { type: volume, source: readonly, target: /readonly }
      - { type: volume, source: slot, target: /slot }
    deploy: *on-n2
  second:
    image: busybox
    command: sleep 100000
    init: true
    volumes: [ "mem:/mem" ]
    deploy: *on-n2
volumes:
  plain: { labels: { keep: "yes" } }
  nocopy: {}
  mem: { driver: local, driver_opts: { type: tmpfs, device: tmpfs, o: "size=1m,mode=750" } }
  hostdir: { driver_opts: { type: none, o: bind, device: $work_dir/srv } }
  readonly: { driver_opts: { o: "bind,ro", device: $work_dir/srv } }
  slot: { name: '{{.Service.Name}}-{{.Task.Slot}}' }
YML
check "the stack is deployed" ctl n1 stack deploy -c "$work_dir/stack.yml" s
check "an empty volume is populated from the image" output_matches root read_file s_web /etc/passwd
check "the copied files are in the volume's directory on the node" test -e "$(data_dir n2 s_plain)/passwd"
check "a nocopy volume stays empty" output_is "" ls -A "$(data_dir n2 s_nocopy)"
check "a tmpfs has the requested size and mode" output_matches '^tmpfs .*size=1024k,mode=750' mount_info s_web /mem
check "a file is written to the tmpfs" write_file s_web /mem/f shared
check "the file is visible to the other service" output_is shared read_file s_second /mem/f
check "a bind mount shows the host's files" output_is from-host read_file s_web /hostdir/file
check "a subdirectory can be mounted" output_is deep read_file s_web /deep/file
check "the bind mount is writable" write_file s_web /hostdir/new from-task
check "the file appears on the host" output_is from-task cat "$work_dir/srv/new"
check "a read-only bind mount shows the host's files" output_is from-host read_file s_web /readonly/file
check "the read-only mount refuses writes" output_matches "Read-only file system" not write_file s_web /readonly/new x
check "a template in a volume's name is expanded" test -d "$(data_dir n2 s_web-1)"
check "'volume inspect' shows the label" output_matches keep ctl n1 volume inspect s_plain

echo "== a subpath that is a symbolic link to /"
create_link_to_root() {
	local proc_dir
	proc_dir=$(dirname "$(task_root s_web)")
	nsenter -t "${proc_dir#/proc/}" -m -- /bin/busybox ln -s / /mem/escape
}
check "a task that uses the volume creates the link" create_link_to_root
ctl n1 service create -q -d --init --name attacker --constraint node.hostname==n2 \
	--mount type=volume,source=s_mem,target=/x,volume-subpath=escape busybox sleep 100000 >/dev/null
check "a task mounts the link as a subpath" within 10 has_running_tasks n1 attacker 1
check "the link resolves to the volume's root" output_is shared read_file attacker /x/f
check "the task does not see the host's files" ctl n1 exec attacker test ! -e /x/etc/passwd
ctl n1 service rm attacker >/dev/null

echo "== volume lifetime"
check "a task writes data" write_file s_web /etc/saved kept
"$lab_script" kill n2 agent
check "the agent restarts" "$lab_script" start n2
check "the restarted agent does not mount the tmpfs a second time" output_is 1 sh -c \
	"grep -c ' $(data_dir n2 s_mem) ' /proc/$(cat "$run_dir/n2/agent.pid" 2>/dev/null || echo self)/mountinfo"
check "'volume ls' shows the nodes and tasks that use a volume" within 10 output_is 's_hostdir n2 s_web.1' \
	ctl n1 volume ls --filter name=s_hostdir --format '{{.Name}} {{.Nodes}} {{.UsedBy}}'
# The managers have no record of the volume s_web-1, because its name comes from a template.
check "'volume ls' shows a volume that is unknown to the managers" \
	output_is 's_web-1 n2 s_web.1' ctl n1 volume ls --filter name=s_web-1 --format '{{.Name}} {{.Nodes}} {{.UsedBy}}'
check "no volume is listed as unused" output_is "" ctl n1 volume ls --filter dangling=true -q
check "'volume rm' refuses a volume that is in use, even if the managers have no record of it" \
	output_matches 'volume s_web-1 is used by task s_web.1 on node n2' ctl n1 volume rm s_web-1
check "'volume rm' refuses an ordinary volume that is in use" \
	output_matches 'volume s_plain is used by task s_web.1 on node n2' ctl n1 volume rm s_plain
check "the stack is removed" ctl n1 stack rm s
check "the volume's data is kept" output_is kept cat "$(data_dir n2 s_plain)/saved"
check "the bind mount's data is kept" output_is from-task cat "$work_dir/srv/new"
check "the stack is deployed again" ctl n1 stack deploy -c "$work_dir/stack.yml" s
check "the new task sees the old data" output_is kept read_file s_web /etc/saved
check "the tmpfs starts empty" output_is "" ctl n1 exec s_web ls -A /mem

echo "== a volume made with 'volume create'"
check "a volume is created with options" output_is precreated ctl n1 volume create --driver local \
	-o type=none -o o=bind --opt "device=$work_dir/srv" --label keep=yes precreated
check "a service mounts the volume using only its name" \
	ctl n1 service create -q --init --name consumer --constraint node.hostname==n2 \
	--mount type=volume,source=precreated,target=/d busybox sleep 100000
check "the service sees the files in the volume" output_is deep read_file consumer /d/sub/file
check "the service is removed" ctl n1 service rm consumer
check "the volume can now be removed" within 20 output_is precreated ctl n1 volume rm precreated

echo "== invalid mounts"
create_service_with_mount() { # NAME MOUNT
	ctl n1 service create -d --name "$1" --restart-condition none --constraint node.hostname==n2 \
		--mount "$2" busybox sleep 100000
}
check "a service is created with a missing bind source" \
	create_service_with_mount no_source type=bind,source=/no/such/place,target=/x
check "the error names the path" \
	within 20 task_is_rejected no_source 'bind mount source /no/such/place does not exist'
check "a service is created with a volume whose device is missing" \
	create_service_with_mount no_device \
	'type=volume,source=d1,target=/x,volume-opt=type=none,volume-opt=o=bind,volume-opt=device=/no/dev'
check "the error names the device" \
	within 20 task_is_rejected no_device 'volume d1: device /no/dev does not exist'
check "a service is created with an invalid volume option" \
	create_service_with_mount bad_option 'type=volume,source=d2,target=/x,volume-opt=color=red'
check "the error names the option" \
	within 20 task_is_rejected bad_option 'driver option "color=red": the local driver accepts'
check "a service is created with an unknown file system type" \
	create_service_with_mount bad_fs \
	'type=volume,source=d3,target=/x,volume-opt=type=nosuchfs,volume-opt=device=/dev/x'
check "the error shows the attempted mount" \
	within 20 task_is_rejected bad_fs 'volume d3: can.t mount "/dev/x" as type nosuchfs'
check "a service is created with an NFS server given by name" \
	create_service_with_mount nfs \
	'type=volume,source=d5,target=/x,volume-opt=type=nfs,volume-opt=device=:/data,"volume-opt=o=addr=localhost,nfsvers=4"'
check "the mount fails if no server answers, and the error describes the mount" \
	within 60 task_is_rejected nfs 'volume d5: can.t mount ":/data" as type nfs'
check "a service is created with a password in its CIFS mount options" \
	create_service_with_mount cifs \
	'type=volume,source=d6,target=/x,volume-opt=type=cifs,volume-opt=device=//localhost/share,"volume-opt=o=username=u,password=hunter2"'
check "the CIFS mount fails too" within 60 task_is_rejected cifs 'volume d6: can.t mount "//localhost/share" as type cifs'
check "the error does not reveal the password" \
	output_lacks hunter2 ctl n1 service ps cifs --no-trunc --format '{{.CurrentState}} {{.Error}}'
check "a service is created with different options for an existing volume" \
	create_service_with_mount conflicting 'type=volume,source=s_hostdir,target=/x,volume-opt=type=tmpfs'
check "the conflicting options are reported" \
	within 20 task_is_rejected conflicting 'volume .*s_hostdir.* was created with different driver options'
check "a service is created with a missing subpath to read" \
	create_service_with_mount no_subpath 'type=volume,source=s_plain,target=/x,volume-subpath=nope,readonly'
check "the error names the subpath" \
	within 20 task_is_rejected no_subpath 'volume "s_plain" has no directory named "nope"'
check "an unknown driver is refused" output_matches 'volume d4 uses the driver "rexray": only the local driver' \
	create_service_with_mount bad_driver type=volume,source=d4,target=/x,volume-driver=rexray
check "the stack's tasks are still running" has_running_tasks n1 s_web 1

echo "== removing volumes"
ctl n1 service rm conflicting no_device bad_option bad_fs no_source no_subpath nfs cifs >/dev/null
check "s_web is scaled to zero" ctl n1 service scale s_web=0
check "no task uses s_plain anymore" \
	within 20 output_is "" ctl n1 volume ls --filter name=s_plain --format '{{.UsedBy}}'
check "'volume rm' refuses a volume that a service refers to" \
	output_matches 'volume s_plain is in use by service s_web' ctl n1 volume rm s_plain
check "the volume's data is kept" output_is kept cat "$(data_dir n2 s_plain)/saved"
check "a volume is declared" ctl n1 volume create given_up
check "a service starts with a volume that it will give up" create_service_with_mount changing type=volume,source=given_up,target=/x
check "its task runs" within 30 has_running_tasks n1 changing 1
check "it writes data" write_file changing /x/saved kept
check "an update removes the mount" ctl n1 service update --yes --mount-rm /x changing
check "'volume rm' names the way to delete what only the service's history holds" \
	output_matches 'remains in its service.s history.*"swarmctl volume rm --node n2 given_up"' not ctl n1 volume rm given_up
check "the refusal has kept the data" output_is kept cat "$(data_dir n2 given_up)/saved"
check "the advice works" output_matches "^given_up$" ctl n1 volume rm --node n2 given_up
check "the data is gone" test ! -e "$(data_dir n2 given_up)"
check "its name is still listed" output_matches '^given_up$' ctl n1 volume ls -q
check "the service's earlier version holds on to the name" \
	output_matches 'volume given_up is in use by service changing' not ctl n1 volume rm given_up
check "the service is removed" ctl n1 service rm changing
check "the name can then be removed" within 30 output_is given_up ctl n1 volume rm given_up
check "the name is gone" output_lacks given_up ctl n1 volume ls -q
check "a service starts with an anonymous volume" ctl n1 service create --init --name nameless --constraint node.hostname==n2 --mount type=volume,target=/x busybox sleep 100000
anonymous_volume=$(ctl n1 volume ls --format '{{.Name}}' | grep '^anon-')
check "'volume prune' keeps the anonymous volume while it is in use" output_is "" ctl n1 volume prune
check "the service that uses the anonymous volume is removed" ctl n1 service rm nameless
check "the anonymous volume is removed with its service" \
	within 20 output_lacks "$anonymous_volume" ctl n1 volume ls
check "'volume prune' finds nothing to remove" output_is "" ctl n1 volume prune
check "the unused named volume has survived the prune" output_is kept cat "$(data_dir n2 s_plain)/saved"
check "the stack is removed" ctl n1 stack rm s
check "a bind volume can be removed right after 'stack rm'" output_is s_hostdir ctl n1 volume rm s_hostdir
check "the volume's source directory is kept" output_is deep cat "$work_dir/srv/sub/file"
check "a volume with data is removed" output_matches "^To take this back: swarmctl stack undo s d1$" ctl n1 volume rm s_plain
check "the volume's data is gone" test ! -e "$(data_dir n2 s_plain)"
check "the cluster no longer lists the volume" output_is "" ctl n1 volume ls --filter name=s_plain -q
check "an unknown volume can't be removed" output_matches 's_plain' not ctl n1 volume rm s_plain
"$lab_script" kill n2 all
check "'volume ls' reports a node that is down" within 30 output_matches 'node n2 is down' ctl n1 volume ls
check "'volume ls' still lists the known volumes" output_matches s_mem ctl n1 volume ls
finish_test
