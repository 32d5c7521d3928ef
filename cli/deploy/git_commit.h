/** Finds out which git commit a stack is deployed from. */
#pragma once

/**
 * Returns the commit that is checked out in `dir`, in the form of StackApplyRequest.commit. Returns
 * NULL if `dir` is not part of a commit, or if git is missing, fails or takes more than a few
 * seconds. Runs no program that the repository's configuration names, and writes nothing. The
 * caller frees the result.
 */
char *git_commit_of(const char *dir);
