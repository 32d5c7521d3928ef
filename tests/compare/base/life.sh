# The commands that the cases about a project's life use. Progress and messages differ from Compose's, so standard error
# goes to a file. $COMPOSE is the command that stands for "docker compose".
# shellcheck shell=sh
compose() { $COMPOSE "$@" 2>>stderr.log; }
script() { $SCRIPT "$@" 2>>stderr.log; } # swarmctl under the name docker-compose
up() { compose up -d "$@" >/dev/null; }
states() { compose ps -a --format '{{.Name}} {{.State}}' | sort; }
inside() { compose exec "$1" sh -c "ready; $2"; } # SERVICE SCRIPT: runs it once the container has reached `idle`
on_terminal() { # ARGS...: runs compose on a terminal, and prints the answers of `try`
	python3 -c 'import pty, sys; pty.spawn(["sh", "-c", sys.argv[1]])' "$COMPOSE $*" | grep -aoE '(yes|no): [a-z0-9 -]*'
}
await() { # SCRIPT: waits until it succeeds; the runner's time limit ends the wait
	until eval "$1" >/dev/null; do sleep 0.2; done
}
reboot() { $REBOOT >>stderr.log 2>&1; }
volumes() { $CLIENT volume ls -q | sed -n "s/^${PWD##*/}_/volume /p" | sort -u; } # the project's named ones
