# Serves files and git repositories from the lab's registry host, for the tests of ADD and of git contexts.
# shellcheck shell=bash

server=192.168.77.250
served=${work_dir:?}/served

serve() { # COMMAND...
	nsenter --net="/run/netns/swl-$LAB-reg" "$@" &
	background_pids+=($!)
}
# Fixed names and dates give the same commits in every run.
served_git() { # REPOSITORY ARGS...
	GIT_AUTHOR_DATE='1000000000 +0000' GIT_COMMITTER_DATE='1000000000 +0000' GIT_CONFIG_GLOBAL=/dev/null \
		git -C "$served/$1.git" -c user.name=test -c user.email=test@example.org "${@:2}"
}
commit_file() { # REPOSITORY FILE TEXT
	printf '%b\n' "$3" >"$served/$1.git/$2"
	served_git "$1" add --ignore-removal . && served_git "$1" commit -q -m "$2"
}
commit_submodule() { # REPOSITORY URL
	served_git "$1" update-index --add --cacheinfo "160000,$(served_git lib rev-parse HEAD),lib"
	commit_file "$1" .gitmodules "[submodule \"lib\"]\npath = lib\nurl = $2"
}

start_servers() {
	mkdir -p "$served"/{app.git/sub,lib.git,outer.git,dir}
	echo text | tee "$served/"{file.txt,'a b',index.html,dir/index.html} >/dev/null
	tar -C "$served" --mtime=@5 -cf "$served/file.tar" file.txt
	touch -d @1000000000 "$served"/{file.*,'a b',index.html,dir/index.html}
	served_git lib init -q -b main && commit_file lib code lib
	served_git app init -q -b main
	ln -s version "$served/app.git/link"
	install /dev/null "$served/app.git/sub/program"
	commit_file app Dockerfile 'FROM scratch\nCOPY . /app'
	commit_file app sub/Dockerfile 'FROM scratch\nCOPY . /sub'
	commit_file app .dockerignore link
	commit_file app version 1 && served_git app tag -a -m v1 v1
	commit_file app version 2 && served_git app branch stable
	commit_file app version 3
	served_git outer init -q -b main && commit_submodule outer ../lib.git
	serve busybox httpd -f -vv -p $server:8000 -h "$served" "$@" 2>"$work_dir/http.log"
	serve "$(git --exec-path)/git-daemon" --export-all --listen=$server --base-path="$served"
	within 10 on_node n1 git ls-remote git://$server/lib.git && within 10 on_node n1 busybox nc $server 8000 -e true
}
