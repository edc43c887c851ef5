"""The words in which the messages of an election differ from those of a shard worker."""

from dataclasses import asdict, dataclass, replace


@dataclass(frozen=True, slots=True)
class Wording:
    """The values of the placeholders in a message."""

    subject: str
    method: str
    """The method of `Client` that creates the subject."""
    function: str
    """The parameter for the program's function."""
    ended: str
    lost: str
    dismissed: str
    """Why the function must stop although its lock is still held."""

    def fill(self, text: str) -> str:
        return text.format_map(asdict(self))


ELECTION = Wording(
    subject="election",
    method="campaign",
    function="lead",
    ended="the campaign has ended",
    lost="the term has ended: leadership was lost",
    dismissed="the election was closed",
)
WORKER = Wording(
    subject="worker",
    method="spread",
    function="work",
    ended="the worker has ended",
    lost="its membership in the group was lost",
    dismissed="the worker was closed",
)
SHARD = replace(WORKER, subject="shard", lost="lock lost", dismissed="the shard moved, or its worker was closed")
