package testcluster

import (
	"math/rand/v2"
	"time"

	"github.com/semanode/sema/testcluster/internal/callfault"
)

// clientFaults returns the faults that affect a client's process, links or calls.
func clientFaults() []Fault {
	injectCallFault := func(kind callfault.Kind, what string, chance float64, upTo time.Duration) func(*Cluster, string, *rand.Rand) Injury {
		return func(c *Cluster, on string, _ *rand.Rand) Injury {
			fault := &callfault.Fault{Kind: kind, Chance: chance, MaxDelay: upTo}
			lift := c.client(on).calls.Add(fault)
			return Injury{Undo: undoWith(lift), Proof: countProof(what, fault.Count)}
		}
	}
	return []Fault{
		{
			Name:  "lost-answers",
			About: "for half of a client's calls, the connection is cut after the cluster commits and before the response arrives",
			On:    OnClient, MinFor: 5 * time.Second, MaxFor: 40 * time.Second,
			Inject: injectCallFault(callfault.DropResponse, "lost responses:", 0.5, 0),
		},
		{
			Name: "late-copies", About: "half of a client's calls are delivered a second time, up to 8 s later",
			On: OnClient, MinFor: 5 * time.Second, MaxFor: 40 * time.Second,
			Inject: injectCallFault(callfault.Duplicate, "copies:", 0.5, 8*time.Second),
		},
		{
			Name: "overtaken", About: "half of a client's calls are delayed by up to 1.5 s, so that later calls overtake them",
			On: OnClient, MinFor: 5 * time.Second, MaxFor: 40 * time.Second,
			Inject: injectCallFault(callfault.Delay, "delayed calls:", 0.5, 1500*time.Millisecond),
		},
		{
			Name: "client-isolated", About: "a client is cut off from all nodes",
			On: OnClient, MinFor: time.Second, MaxFor: time.Minute,
			Inject: isolate,
		},
		{
			Name: "client-one-node", About: "a client and the leader cannot reach each other; all other links work",
			On: OnClient, MinFor: 5 * time.Second, MaxFor: time.Minute,
			Inject: func(c *Cluster, on string, chance *rand.Rand) Injury {
				node := c.machines[chance.IntN(len(c.machines))].id
				if leader := c.currentLeader(); leader != nil {
					node = leader.ID()
				}
				return c.blockBetween(on, node)
			},
		},
		{
			Name: "client-paused", About: "a client's process is paused and later resumed",
			On: OnClient, MinFor: time.Second, MaxFor: time.Minute,
			Inject: func(c *Cluster, on string, _ *rand.Rand) Injury { return pauseGate(&c.client(on).gate) },
		},
		{
			Name: "client-reset", About: "all connections of a client are reset",
			On:     OnClient,
			Inject: resetConnections,
		},
	}
}
