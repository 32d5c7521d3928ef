#include "cli/synonyms.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/command.h"

/* How to run Docker's own client against the cluster. */
#define DOCKER_CLI "docker -H unix:///run/swarm/docker.sock"

/*
 * Docker's names for our commands. The first matching row
 * applies. An empty `our_name` drops the matched words, so "container logs" becomes "logs".
 * "container prune" and "container update" must keep their first word, so they have their own rows.
 */
static const struct {
	const char *other_name, *our_name;
} synonyms[] = {
	{"container ls", "ps"},
	{"container list", "ps"},
	{"container inspect", "inspect --type=container"},
	{"container prune", "container prune"},
	{"container update", "container update"},
	{"container stats", "top"},
	{"container", ""},
	{"swarm", ""},
	{"system df", "node df"},
	{"system events", "events"},
	{"system info", "info"},
	{"compose --version", "compose version"},
	{"compose -v", "compose version"},
	{"compose convert", "compose config"},
	{"compose help", "help compose"},
	{"stack down", "stack rm"},
	{"build", "image build"},
	{"history", "image history"},
	{"images", "image ls"},
	{"import", "image import"},
	{"load", "image load"},
	{"pull", "image pull"},
	{"push", "image push"},
	{"rmi", "image rm"},
	{"save", "image save"},
	{"tag", "image tag"},
	{"stats", "top"},
	{"--version", "version"},
};

/* Synonyms for the second word of a command. Each row is {Docker's word, our word}. */
static const char *const verb_synonyms[][2] = {{"list", "ls"}, {"remove", "rm"}};

/*
 * Other names for options, former ones or Compose's. They work, but the help does not list them. A row
 * without a command applies to all.
 */
static const struct {
	const char *command, *former_name, *name;
} renamed_options[] = {
	{NULL, "plan", "dry-run"},
	{"compose exec", "no-TTY", "no-tty"},
	{"compose restart", "timeout", "stop-timeout"},
	{"compose run", "no-TTY", "no-tty"},
	{"compose stop", "timeout", "stop-timeout"},
	{"compose run", "volumes", "volume"},
	{"compose run", "labels", "label"},
	{"compose down", "volume", "volumes"},
};

static const struct {
	const char *command, *advice;
} unsupported_commands[] = {
	{"attach", "use \"swarmctl logs --follow\" or \"swarmctl exec\""},
	{"compose commit", "put the change in a Dockerfile, and use \"swarmctl compose build\""},
	{"compose export", "use \"swarmctl compose cp SERVICE:/ -\""},
	{"compose publish",
	 "share the files through git, and the images with \"swarmctl compose push\""},
	{"compose watch", "run \"swarmctl compose up -d\" after each edit"},
	{"container prune", "old tasks are removed automatically; for containers created by "
			    "\"docker run\", use \"" DOCKER_CLI " container prune\""},
	{"container update", "use \"swarmctl service update\""},
	{"context create", "run \"swarmctl operator create\" on a manager, "
			   "then \"swarmctl context import\" on this machine"},
	{"create", "use \"swarmctl service create\" or \"" DOCKER_CLI " create\""},
	{"kill", "use \"" DOCKER_CLI " kill\""},
	{"network connect", "use \"swarmctl service update --network-add\""},
	{"network disconnect", "use \"swarmctl service update --network-rm\""},
	{"network prune", "use \"swarmctl network rm\" or \"" DOCKER_CLI " network prune\""},
	{"restart", "use \"swarmctl service update --force\" or \"" DOCKER_CLI " restart\""},
	{"rm", "use \"swarmctl service rm\" or \"" DOCKER_CLI " rm\""},
	{"start",
	 "use \"swarmctl compose start\", \"swarmctl service scale SERVICE=1\" or \"" DOCKER_CLI
	 " start\""},
	{"stop",
	 "use \"swarmctl compose stop\", \"swarmctl service scale SERVICE=0\" or \"" DOCKER_CLI
	 " stop\""},
	{"system prune",
	 "a node removes unused images when its disk fills up; "
	 "to free space now, use \"swarmctl image prune --all\" and \"swarmctl volume prune\""},
};

/*
 * Docker's options that we don't support, each with advice for the user. A row whose command is ""
 * describes a global option.
 */
static const struct {
	const char *command, *option, *short_option, *advice;
} unsupported_options[] = {
	{"", "--host", "-H",
	 "for a remote cluster, run \"swarmctl operator create\" on a manager, "
	 "then \"swarmctl context import\" on this machine"},
	{"compose build", "--builder", "", "the cluster's nodes build"},
	{"compose build", "--check", "", "the builder has no linter"},
	{"compose build", "--print", "", "use \"swarmctl compose config\"; there is no bake file"},
	{"compose build", "--provenance", "", "images get no attestations"},
	{"compose build", "--sbom", "", "images get no attestations"},
	{"init", "--unanswered", "", "an unanswered prompt always changes nothing"},
	{"update", "--unanswered", "", "an unanswered prompt always changes nothing"},
	{"init", "--force-new-cluster", "", "use \"swarmctl cluster recover\""},
	{"up", "--watch", "-w", "run \"swarmctl up -d\" after each edit"},
	{"compose events", "--since", "",
	 "use \"swarmctl events --since\", which has the cluster's events"},
	{"compose exec", "--privileged", "", "set \"privileged: true\" on the service"},
	{"compose stats", "--all", "-a",
	 "use \"swarmctl compose ps -a\" to list stopped containers"},
	{"run", "--interactive", "-i",
	 "use \"swarmctl exec -it TASK COMMAND\" or \"" DOCKER_CLI " run -it\""},
	{"run", "--restart", "", "use \"swarmctl service create\"; a service restarts its tasks"},
	{"run", "--volume", "-v",
	 "use --mount type=bind,source=PATH,target=PATH (or type=volume for a volume)"},
	{"image prune", "--filter", "", "use \"" DOCKER_CLI " image prune --filter\""},
	{"builder prune", "--filter", "", "use \"" DOCKER_CLI " builder prune --filter\""},
	{"network create", "--ingress", "",
	 "the ingress network is built in and does not need to be created"},
	{"network create", "--ip-range", "",
	 "addresses are allocated from the whole subnet, so choose a smaller subnet with --subnet"},
	{"volume create", "--name", "",
	 "pass the name as an argument: swarmctl volume create NAME"},
};

char **synonyms_translate_command(int argc, char **argv)
{
	char **words = NULL;
	int n_words_consumed = 0;

	for (size_t i = 0; n_words_consumed == 0 && i < SW_COUNT(synonyms); i++)
		if ((n_words_consumed = cli_match_words(synonyms[i].other_name, argc, argv)) > 0 &&
		    *synonyms[i].our_name != 0)
			words = sw_strv_split(synonyms[i].our_name, ' ');
	for (size_t i = 0; n_words_consumed == 0 && argc > 1 && i < SW_COUNT(verb_synonyms); i++) {
		char *candidate[] = {argv[0], (char *)verb_synonyms[i][1]};
		int n_matched;

		if (sw_streq(argv[1], verb_synonyms[i][0]) &&
		    cli_find_command(2, candidate, &n_matched) != NULL && n_matched == 2) {
			words = sw_strv_add(sw_strv_add(NULL, candidate[0]), candidate[1]);
			n_words_consumed = n_matched;
		}
	}
	for (int i = n_words_consumed; i < argc; i++)
		words = sw_strv_add(words, argv[i]);
	return words;
}

const char *synonyms_translate_option(const char *command, const char *option)
{
	for (size_t i = 0; i < SW_COUNT(renamed_options); i++)
		if (sw_streq(renamed_options[i].command ?: command, command) &&
		    sw_streq(renamed_options[i].former_name, option))
			return renamed_options[i].name;
	return option;
}

char **synonyms_list_options(const char *command)
{
	char **names = NULL;

	for (size_t i = 0; i < SW_COUNT(renamed_options); i++)
		if (sw_streq(renamed_options[i].command ?: "", command))
			names = sw_strv_add(names, renamed_options[i].former_name);
	return names;
}

const char *synonyms_advice_for_unsupported_command(int argc, char **argv)
{
	for (size_t i = 0; i < SW_COUNT(unsupported_commands); i++)
		if (cli_match_words(unsupported_commands[i].command, argc, argv) > 0)
			return unsupported_commands[i].advice;
	return NULL;
}

const char *synonyms_advice_for_unsupported_option(const char *command, const char *option)
{
	for (size_t i = 0; i < SW_COUNT(unsupported_options); i++)
		if ((sw_streq(unsupported_options[i].command, command) ||
		     (sw_streq(unsupported_options[i].command, "up") &&
		      sw_streq(command, "compose up"))) &&
		    (sw_streq(unsupported_options[i].option, option) ||
		     sw_streq(unsupported_options[i].short_option, option)))
			return unsupported_options[i].advice;
	return NULL;
}
