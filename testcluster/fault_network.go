package testcluster

import (
	"math/rand/v2"
	"time"

	"github.com/semanode/sema/internal/testkit/memnet"
)

func networkFaults() []Fault {
	return []Fault{
		{
			Name: "isolate", About: "one node is cut off from all other nodes and clients",
			MinFor: time.Second, MaxFor: 40 * time.Second,
			Inject: isolate,
		},
		{
			Name: "halves", About: "the nodes are partitioned in two, with the target in the minority; each client reaches one side",
			MinFor: time.Second, MaxFor: 40 * time.Second,
			Inject: func(c *Cluster, on string, chance *rand.Rand) Injury {
				minority := []string{on}
				majority := c.others(on)
				chance.Shuffle(len(majority), func(i, j int) { majority[i], majority[j] = majority[j], majority[i] })
				for 2*(len(minority)+1) < len(c.machines) {
					minority = append(minority, majority[0])
					majority = majority[1:]
				}
				for _, cl := range c.allClients() {
					if chance.IntN(2) == 0 {
						minority = append(minority, cl.Name)
					} else {
						majority = append(majority, cl.Name)
					}
				}
				return c.blockTraffic(partitioned(minority, majority))
			},
		},
		{
			Name: "one-way", About: "one node cannot send to, or cannot receive from, the other nodes; the opposite direction still works",
			MinFor: time.Second, MaxFor: 40 * time.Second,
			Inject: func(c *Cluster, on string, chance *rand.Rand) Injury {
				inbound := chance.IntN(2) == 0
				return c.blockTraffic(func(from, to string) bool {
					affected := from
					if inbound {
						affected = to
					}
					return c.isNode(from) && c.isNode(to) && affected == on
				})
			},
		},
		{
			Name: "chain", About: "two nodes cannot reach each other, but both can reach a third",
			MinFor: time.Second, MaxFor: 40 * time.Second,
			Applies: func(c *Cluster, _ string) bool { return len(c.machines) >= 3 },
			Inject: func(c *Cluster, on string, chance *rand.Rand) Injury {
				return c.blockBetween(on, pick(chance, c.others(on)))
			},
		},
	}
}

// firewallFaults returns the faults that refuse a node's inbound or outbound connections. Both
// directions matter: a leader dials its followers to replicate, and they dial the leader to forward
// requests.
func firewallFaults() []Fault {
	// A resetFilter selects the machines whose existing connections with the target are reset.
	type resetFilter func(c *Cluster, on string, chance *rand.Rand) func(machine string) bool
	refusing := func(reset resetFilter) func(*Cluster, string, *rand.Rand) Injury {
		return func(c *Cluster, on string, chance *rand.Rand) Injury {
			which := chance.IntN(3)
			match := func(from, to string) bool {
				outbound := which != 0 && from == on
				inbound := which != 1 && to == on
				return outbound || inbound
			}
			breaks := reset(c, on, chance)
			rule := &memnet.Rule{Refuse: true, Match: match}
			lift := c.net.Impose(rule)
			broken := c.net.ResetDialled(func(from, to string) bool { return match(from, to) && (breaks(from) || breaks(to)) })
			what := []string{"to it", "from it", "to and from it"}[which]
			return Injury{
				Undo:  undoWith(lift),
				Proof: countProof("connections "+what+", reset or refused:", func() int64 { return int64(broken) + rule.Hits.Load() }),
			}
		}
	}
	return []Fault{
		{
			Name: "firewall-rejects", About: "connections to a node, from it, or both are reset, and new ones are refused",
			MinFor: time.Second, MaxFor: 40 * time.Second,
			Inject: refusing(func(*Cluster, string, *rand.Rand) func(string) bool {
				return func(string) bool { return true }
			}),
		},
		{
			Name:   "rejects-new",
			About:  "new connections to a node, from it, or both are refused; existing ones survive, except those with one other node",
			MinFor: 5 * time.Second, MaxFor: time.Minute,
			Applies: func(c *Cluster, _ string) bool { return len(c.machines) > 1 },
			Inject: refusing(func(c *Cluster, on string, chance *rand.Rand) func(string) bool {
				other := pick(chance, c.others(on))
				return func(machine string) bool { return machine == other }
			}),
		},
	}
}

// linkFaults returns the faults that delay packets, drop packets or reset connections.
func linkFaults() []Fault {
	return []Fault{
		{
			Name: "delay", About: "traffic to and from one machine is delayed by 20 to 300 ms",
			MinFor: 2 * time.Second, MaxFor: 40 * time.Second,
			Inject: func(c *Cluster, on string, chance *rand.Rand) Injury {
				base := 20*time.Millisecond + time.Duration(chance.Int64N(int64(100*time.Millisecond)))
				return c.imposeRule("delayed packets:", &memnet.Rule{Delay: base, Jitter: 180 * time.Millisecond, Match: involving(on)})
			},
		},
		{
			Name: "loss", About: "a tenth to a third of one machine's packets are lost and retransmitted",
			MinFor: 2 * time.Second, MaxFor: 40 * time.Second,
			Inject: func(c *Cluster, on string, chance *rand.Rand) Injury {
				return c.imposeRule("lost packets:", &memnet.Rule{Loss: 0.1 + 0.2*chance.Float64(), Match: involving(on)})
			},
		},
		{
			Name: "reset", About: "all connections of one machine are reset",
			Inject: resetConnections,
		},
	}
}

func isolate(c *Cluster, on string, _ *rand.Rand) Injury { return c.blockTraffic(involving(on)) }

func resetConnections(c *Cluster, on string, _ *rand.Rand) Injury {
	broken := c.net.ResetDialled(involving(on))
	return Injury{Undo: undone, Proof: countProof("connections reset:", func() int64 { return int64(broken) })}
}

func (c *Cluster) blockTraffic(match func(from, to string) bool) Injury {
	return c.imposeRule("blocked packets:", &memnet.Rule{Match: match, Block: true})
}

// blockBetween blocks all traffic between two machines.
func (c *Cluster) blockBetween(a, b string) Injury {
	return c.blockTraffic(func(from, to string) bool { return (from == a && to == b) || (from == b && to == a) })
}

func (c *Cluster) imposeRule(what string, rule *memnet.Rule) Injury {
	lift := c.net.Impose(rule)
	return Injury{Undo: undoWith(lift), Proof: countProof(what, rule.Hits.Load)}
}
