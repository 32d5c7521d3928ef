#include "cli/output/question_rows.h"

const struct question_row question_rows[N_QUESTIONS] = {
	[ASK_RISK] = {"risk", ASKS_PERSON, GOES_ON, GOES_ON,
		      .deed = "went on in spite of the risks"},
	[ASK_REFUSED_RISK] = {"refused-risk", ASKS_PERSON, REFUSES, REFUSES},
	[ASK_REPLACE_FILES] = {"replace-files", ASKS_PERSON, GOES_ON, GOES_ON,
			       .deed = "went on to replace the files"},
	[ASK_DOUBTFUL_BACKUP] = {"doubtful-backup", ASKS_PERSON, GOES_ON, GOES_ON,
				 .deed = "went on with the restore in spite of the warnings"},
	[ASK_INCOMPLETE_BACKUP] = {"incomplete-backup", ASKS_KEYBOARD, REFUSES, REFUSES},
	/* --yes is about what was named, and in these two that is in doubt. */
	[ASK_SHORT_NAME] = {"short-name", ASKS_PERSON, REFUSES, REFUSES, .ignores_yes = true},
	[ASK_NAMESAKE] = {"namesake", ASKS_PERSON, GOES_ON, GOES_ON,
			  .deed = "went on with the name as it was typed", .ignores_yes = true},
	[ASK_WHOLE_PROJECT] = {"whole-project", ASKS_PERSON, GOES_ON, GOES_ON,
			       .deed = "went on with the whole project"},
	[ASK_REMOVE_CONTAINERS] = {"remove-containers", ASKS_ANY_INPUT, REFUSES, REFUSES},
	[ASK_ADOPT_COPY] = {"adopt-copy", ASKS_ANY_INPUT, REFUSES, REFUSES},
	[ASK_PROMOTE_STANDBY] = {"promote-standby", ASKS_ANY_INPUT, REFUSES, REFUSES},
	[ASK_UNDO] = {"undo", ASKS_KEYBOARD, REFUSES, REFUSES},
	[ASK_RETIRE_NODE] = {"retire-node", ASKS_ANY_INPUT, REFUSES, REFUSES},
	[ASK_LEAVE_CLUSTER] = {"leave-cluster", ASKS_SCREEN, GOES_ON, REFUSES},
	[ASK_RECOVER_CLUSTER] = {"recover-cluster", ASKS_ANY_INPUT, REFUSES, REFUSES},
	[ASK_UPGRADE_CLUSTER] = {"upgrade-cluster", ASKS_KEYBOARD, REFUSES, REFUSES},
};
