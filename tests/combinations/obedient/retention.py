"""Rule 7: no backup goes that its own policy keeps."""
from collections.abc import Iterator
from dataclasses import dataclass, field

from .facts import DAY_S, Finding, Keep, Snapshot, is_anonymous

# The policies that may be in force. There are several while a project's services come from different deploys. None
# stands for no policy, which keeps everything.
Policy = frozenset[Keep | None]
NO_POLICY: Policy = frozenset([None])


@dataclass(frozen=True)
class Policies:
    of_data: dict[str, Policy] = field(default_factory=dict)
    of_projects: dict[str, Policy] = field(default_factory=dict)


def never_lower(policy: Policy, before: Policy) -> Policy:
    """Returns the policy after a rollback, which takes the larger of each number."""
    return frozenset(Keep(*map(max, keep, earlier)) if keep and earlier else keep for keep in policy for earlier in before)


def never_end(policy: Policy, present: Policy) -> Policy:
    """Returns the policy after a rollback, which keeps the present one if its target has none."""
    return frozenset(keep or other for keep in policy for other in present)


def keeps(keep: Keep | None, snapshot: Snapshot, peers: list[Snapshot]) -> bool:
    """The peers are the backups that share the policy. Only the scheduled ones count."""
    later = [peer for peer in peers if peer.kind == "scheduled" and peer.rank > snapshot.rank]
    later_days = {peer.time // DAY_S for peer in later}
    return keep is None or len(later) < keep.last or (
        snapshot.time // DAY_S not in later_days and len(later_days) < keep.daily)


def policy_of(name: str, series: str, snapshots: list[Snapshot], policies: Policies) -> Policy:
    """Data that was carried to another name goes on under that name's policy."""
    names = {name} | {other for snapshot in snapshots for other, member in snapshot.members.items()
                      if member.series == series}
    return frozenset().union(*(policies.of_data.get(name, ()) for name in names)) or NO_POLICY


def find_reason_to_keep(gone: Snapshot, snapshots: list[Snapshot], policies: Policies, now: float) -> str | None:
    if gone.kind == "manual":
        return "it was made by hand"
    if gone.kind == "extra" and now - gone.time < 7 * DAY_S:
        return "it is less than seven days old"
    for name, member in gone.members.items():
        peers = [peer for peer in snapshots if any(other.series == member.series for other in peer.members.values())]
        if is_anonymous(name):  # it has no policy of its own, and the project's is checked below
            continue
        policy = policy_of(name, member.series, snapshots, policies)
        if all(keeps(keep, gone, peers) for keep in policy):
            return f"{name} has {' or '.join(str(keep or 'no policy') for keep in policy)}"
        if gone.kind == "extra" and keeps(Keep(last=3), gone, peers):
            return f"{name} has fewer than three later scheduled backups"
    policy = policies.of_projects.get(gone.project, NO_POLICY)
    peers = [peer for peer in snapshots if peer.is_whole and peer.project == gone.project]
    if gone.is_whole and all(keeps(keep, gone, peers) for keep in policy):
        return f"the project has {' or '.join(str(keep or 'no policy') for keep in policy)}"
    return None


def judge_removals(before: list[Snapshot], after: list[Snapshot], in_force: list[Policies],
                   now: float) -> Iterator[Finding]:
    """in_force has each set of policies that held at some time between the two lists."""
    snapshots = list({*before, *after})
    for gone in before:
        if gone not in after:
            reasons = [find_reason_to_keep(gone, snapshots, policies, now) for policies in in_force]
            if all(reasons):
                yield Finding(7, f"{gone} was removed, although {reasons[-1]}")


def judge_first_backups(before: list[Snapshot], after: list[Snapshot]) -> Iterator[Finding]:
    """For a span in which no schedule was due."""
    known = {member.series for snapshot in before for member in snapshot.members.values()}
    for new in after:
        if new not in before and new.kind == "scheduled" and any(m.series not in known for m in new.members.values()):
            yield Finding(7, f"{new} is a first backup, but counts toward keep")
