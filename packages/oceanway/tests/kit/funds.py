"""Who paid for each call, from the history of calls and payments alone. It uses only `Decimal`, and reads nothing."""

from collections import Counter, defaultdict
from dataclasses import dataclass

CASH, UNPAID = "cash", "unpaid"


@dataclass(eq=False)
class Part:
    """Money that a call has taken from a credit or from cash, or still lacks."""

    call: str
    source: str
    amount: object


class Funds:
    """An account as pots of money, and one list of what has been taken from them, oldest first."""

    def __init__(self):
        self.pots, self.parts, self.holds = Counter(), [], {}
        self.costs, self.debts, self.held_for = {}, {}, {}
        self.ends, self.ended, self.granted, self.expired = {}, set(), 0, 0

    @property
    def credit(self):
        """Not yet spent."""
        return self.pots.total() - self.pots[CASH]

    @property
    def balance(self):
        """Negative while something is unpaid."""
        return self.pots.total() - self._overdraft() - sum(self.debts.values())

    @property
    def free(self):
        """What an admission can reserve."""
        return self.balance - sum(self.holds.values())

    @property
    def refundable(self):
        """Holds fall on credit first, and debt on cash."""
        return max(min(self.balance - self.credit, self.free), 0)

    def paid_by_credit(self):
        """Amounts by call and credit."""
        found = defaultdict(int)
        for part in self.parts:
            if part.source in self.ends and part.amount:
                found[part.call, part.source] += part.amount
        return dict(found)

    def deposit(self, amount):
        """A top-up, or if negative, a refund, void or chargeback. Only a chargeback can make cash negative."""
        self.pots[CASH] += amount

    def grant(self, name, amount, end):
        """Promotional credit."""
        self.pots[name], self.ends[name] = amount, end
        self.granted += amount
        self._pay_by_credit()

    def end(self, name, at):
        """What the open calls cannot do without stays for them."""
        self.ends[name] = at
        self.ended.add(name)
        self._expire(name, self.pots[name])
        self.held_for[name] = self.pots[name], set(self.holds)

    def correct(self, call, cost):
        """What the call then lacks is paid whole if the funds cover it beside all other debt, and is owed otherwise."""
        lacking = max(cost - self.charged(call), 0)
        is_covered = lacking <= self.free + self.debts.get(call, 0)
        self.costs[call], self.debts[call] = cost, 0 if is_covered else lacking

    def charged(self, call):
        """What has been taken for the call."""
        return sum(part.amount for part in self.parts if part.call == call)

    def _charge(self, call, total):
        own = [part for part in self.parts if part.call == call]
        excess = sum(part.amount for part in own) - total
        if excess < 0:
            self.parts.append(part := Part(call, UNPAID, -excess))
            for name in sorted(self.ends, key=self.ends.get):
                if name not in self.ended or (not own and call in self.held_for[name][1]):
                    self._take(part, name, part.amount)
            return
        for part in reversed(own):
            returned = max(min(excess, part.amount), 0)
            part.amount, excess = part.amount - returned, excess - returned
            if part.source != UNPAID:
                self.pots[part.source] += returned
        self._pay_by_credit()

    def rest(self, debts, order):
        """Ends each step. Each call is charged its cost less its debt, and ended credit that is not held goes.

        Args:
            order: calls with their charges so far. It decides which debt is first if a step collects several.
        """
        self.debts = debts
        due = {call: cost - debts.get(call, 0) for call, cost in self.costs.items()}
        for call, reached in order:
            if self.charged(call) < reached <= due[call]:
                self._charge(call, reached)
        for call, total in due.items():
            if total != self.charged(call):
                self._charge(call, total)
        for part in self._unpaid():
            self._take(part, CASH, part.amount)
        self._pay_by_credit()
        earlier = 0
        for name in sorted(self.ended, key=self.ends.get):
            held, calls = self.held_for[name]
            needed = max(sum(self.holds.get(call, 0) for call in calls) - earlier, 0)
            self._expire(name, self.pots[name] - min(held, needed))
            self.held_for[name] = self.pots[name], calls
            earlier += self.pots[name]

    def _expire(self, name, amount):
        gone = max(min(amount, self.free + sum(self.debts.values()) - min(self.pots[CASH], 0)), 0)
        self.pots[name] -= gone
        self.expired += gone

    def _overdraft(self):
        return sum(part.amount for part in self._unpaid())

    def _unpaid(self):
        return [part for part in self.parts if part.source == UNPAID]

    def _pay_by_credit(self):
        for part in self._unpaid():
            for name in sorted(self.ends, key=self.ends.get):
                self._take(part, name, part.amount)

    def _take(self, part, source, amount):
        if (taken := min(amount, self.pots[source])) > 0:
            self.parts.insert(self.parts.index(part), Part(part.call, source, taken))
            self.pots[source] -= taken
            part.amount -= taken
