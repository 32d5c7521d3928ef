# Makes a laptop with a small clone, whose deploy/package only copies a release. Source it after servers.sh.
# shellcheck shell=bash
# shellcheck disable=SC2016,SC2154 # the directories are set by tests/integration/lib.sh

echo "* $(<host_key.pub)" >known_hosts

# The lab's servers have neither systemd nor a disk of their own, so these stand in for what deploy/start looks at.
for n in n1 n2; do
	printf '#!/bin/sh\nprintf "Filesystem\\nx 0 0 %%s\\n" "$(cat %s/free-kib)"\n' "$work_dir" >$n-bin/df
	printf '#!/bin/sh\n[ "$1" != -r ] || exec cat %s/kernel\nexec /bin/uname "$@"\n' "$work_dir" >$n-bin/uname
	chmod +x $n-bin/*
done
echo 9000000 >free-kib
echo 6.8.0 >kernel

mkdir -p "my clone"/{deploy/lib,debian} home/bin
cp "$repo_dir/deploy/start" "my clone/deploy"
cp "$repo_dir"/deploy/lib/{login,laptop-client,published}.sh "my clone/deploy/lib"
sed -e "s|/run/systemd/system|$work_dir|" -e "s|/var/lib/apt/lists/lock|$work_dir/apt-lock|" -e "s|/var/lib/dpkg/lock-frontend||" \
	"$repo_dir/deploy/lib/start-server.sh" >"my clone/deploy/lib/start-server.sh"
echo 'swarm-node (0.0.1) unstable; urgency=medium' >"my clone/debian/changelog"
cat >"my clone/deploy/package" <<SCRIPT
#!/bin/bash -e
# --clean --arch ARCH --version VERSION DIR
echo "\$5" >>$work_dir/builds
[ ! -e $work_dir/broken ] || { echo "main.c:1: error: it is broken" && exit 1; }
echo "==> compiling"
flock $work_dir/gate true
name=swarm_\$5_linux_\$3
mkdir -p \$name/usr/{libexec/swarm-node/lib,share/licenses}
cp $work_dir/tree/usr/libexec/swarm-node/setup \$name/usr/libexec/swarm-node
printf '#!/bin/sh\nexec $bin/swarmctl "\$@"\n' >\$name/usr/libexec/swarm-node/swarmctl
chmod +x \$name/usr/libexec/swarm-node/swarmctl
tar -czf "\$6/\$name.tar.gz" \$name
cd "\$6" && sha256sum -- *.gz >SHA256SUMS
SCRIPT
commit() { git -C "my clone" add . && git -C "my clone" -c user.name=Test -c user.email=test@example.org commit -qm "$1"; }
git init -q "my clone" && commit first

# swarmctl shares its logins through this directory, and other labs have servers with the same addresses.
install -d -m 700 /tmp/swarm-ssh-0 logins
on_laptop() {
	nsenter --net="/run/netns/swl-$LAB" unshare --mount sh -ec 'mount --bind "$0" /tmp/swarm-ssh-0; exec "$@"' "$work_dir/logins" \
		env -i HOME="$work_dir/home" PATH="$work_dir/home/bin:$work_dir/bin:$PATH" "$@" </dev/null
}
start() { on_laptop timeout 300 "my clone/deploy/start" "$@"; }
# shellcheck disable=SC2086
start_n1() { start root@n1 -- --method archive --skip-check clock $SWARM_INIT_OPTIONS "$@"; }
touch builds
count_builds() { wc -l <builds; }
