package dispatch

import (
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	reflectionv1alpha "google.golang.org/grpc/reflection/grpc_reflection_v1alpha"

	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// command holds the rules for one kind of request.
type command struct {
	// method names the command in metrics, spans and the audit log. For every protocol, it is the
	// full name of the gRPC method.
	method string
	right  access.Right
	scope  scope
	// audit, if not empty, is the message that the audit log records for each request.
	audit string
	// essential marks commands that keep or release a lock. They count toward the caller's rate,
	// but are not rejected for it or because the node is stopping: the caller would lose its lock.
	essential bool
	// streaming marks commands that can run indefinitely. They have no span.
	streaming bool
	// external marks commands that the protocol adapter executes itself. See [Caller.Open].
	external bool

	index int // in commands
}

// scope selects the names on which a caller needs a command's permission.
type scope int

const (
	onName      scope = iota // every name in the request
	onReadable               // some names under the prefix; the response is limited to them
	onAllUnder               // every name under the prefix
	onAnyName                // at least one name
	onCluster                // the cluster, not a name
	onEachItem               // none; each name or call in the request is checked separately
	withoutAuth              // none; the caller needs no identity
	forbidden                // no caller is allowed
)

// The table of commands. TestEveryMethodHasAPermission checks that it covers every gRPC method.
var (
	cmdAcquire  = add(command{method: semav1.Sema_Acquire_FullMethodName, right: access.Acquire})
	cmdWait     = add(command{method: semav1.Sema_Wait_FullMethodName, right: access.Acquire})
	cmdTouch    = add(command{method: semav1.Sema_Touch_FullMethodName, right: access.Acquire, essential: true})
	cmdTouchAll = add(command{method: semav1.Sema_TouchAll_FullMethodName, right: access.Acquire, scope: onEachItem, essential: true})
	cmdRelease  = add(command{method: semav1.Sema_Release_FullMethodName, right: access.Acquire, essential: true})
	// A Swap is essential unless it creates a lock; see createsLock.
	cmdSwap = add(command{method: semav1.Swapper_Swap_FullMethodName, right: access.Acquire})

	cmdGet    = add(command{method: semav1.Sema_Get_FullMethodName, right: access.Read})
	cmdList   = add(command{method: semav1.Sema_List_FullMethodName, right: access.Read, scope: onReadable})
	cmdWatch  = add(command{method: semav1.Watcher_Watch_FullMethodName, right: access.Read, scope: onReadable, streaming: true})
	cmdLimits = add(command{method: semav1.Limiter_ListLimits_FullMethodName, right: access.Read, scope: onReadable})
	cmdStatus = add(command{method: semav1.Sema_Status_FullMethodName, right: access.Read, scope: onAnyName})

	cmdHistory   = add(command{method: semav1.Historian_History_FullMethodName, right: access.Read, scope: onReadable})
	cmdRank      = add(command{method: semav1.Historian_Rank_FullMethodName, right: access.Read, scope: onReadable})
	cmdDeadlocks = add(command{method: semav1.Historian_Deadlocks_FullMethodName, right: access.Read, scope: onReadable})

	cmdForceRelease = add(command{method: semav1.Sema_ForceRelease_FullMethodName, right: access.Force, audit: "hold ended by force"})
	cmdRevoke       = add(command{method: semav1.Revoker_Revoke_FullMethodName, right: access.Force, audit: "lock revoked"})
	cmdSetLimit     = add(command{method: semav1.Limiter_SetLimit_FullMethodName, right: access.Force, audit: "limit changed"})
	cmdCountHolds   = add(command{method: semav1.Force_CountHolds_FullMethodName, right: access.Force, scope: onAllUnder})
	cmdEndHolds     = add(command{method: semav1.Force_EndHolds_FullMethodName, right: access.Force, scope: onAllUnder,
		audit: "holds ended by force"})

	cmdJoin     = add(command{method: semav1.Sema_Join_FullMethodName, right: access.Admin, scope: onCluster, audit: "member joined"})
	cmdMember   = add(command{method: semav1.Sema_FindMember_FullMethodName, right: access.Admin, scope: onCluster})
	cmdRemove   = add(command{method: semav1.Sema_Remove_FullMethodName, right: access.Admin, scope: onCluster, audit: "member removed"})
	cmdTransfer = add(command{method: semav1.Sema_TransferLeadership_FullMethodName, right: access.Admin, scope: onCluster,
		audit: "leadership transferred"})
	// A backup contains every name, token and client.
	cmdSave = add(command{method: semav1.Backup_Save_FullMethodName, right: access.Admin, scope: onCluster, audit: "backup taken",
		streaming: true})

	cmdExchange = add(command{method: semav1.Sema_Exchange_FullMethodName, scope: onEachItem, external: true})

	// A load balancer has no identity, and a health check reveals no more than a refused connection.
	_ = add(command{method: healthv1.Health_Check_FullMethodName, scope: withoutAuth, external: true})
	_ = add(command{method: healthv1.Health_List_FullMethodName, scope: withoutAuth, external: true})
	_ = add(command{method: healthv1.Health_Watch_FullMethodName, scope: withoutAuth, external: true})

	// The schema is public, but reflection would show an unauthenticated peer what the port serves.
	_ = add(command{method: reflectionv1.ServerReflection_ServerReflectionInfo_FullMethodName, right: access.Read, scope: onAnyName,
		external: true})
	_ = add(command{method: reflectionv1alpha.ServerReflection_ServerReflectionInfo_FullMethodName, right: access.Read, scope: onAnyName,
		external: true})
)

var (
	commands []*command
	byMethod = map[string]*command{}

	// callCommands holds the command of each [wire.Method].
	callCommands = [...]*command{wire.MethodAcquire: cmdAcquire, wire.MethodWait: cmdWait, wire.MethodTouch: cmdTouch,
		wire.MethodRelease: cmdRelease, wire.MethodGet: cmdGet, wire.MethodSwap: cmdSwap}
)

func add(c command) *command {
	c.index = len(commands)
	commands = append(commands, &c)
	byMethod[c.method] = &c
	return &c
}

// lookup returns the command for a method. A method without a row is denied to every caller.
func lookup(method string) *command {
	if c, ok := byMethod[method]; ok {
		return c
	}
	return &command{method: method, scope: forbidden, external: true}
}

// commandOf returns the command of a call. For a probe or an unknown method, it returns that of the stream.
func commandOf(m wire.Method) *command {
	if m < wire.MethodAcquire || m > wire.MethodSwap {
		return cmdExchange
	}
	return callCommands[m]
}

// Known reports whether the table of commands has a row for the method.
func Known(method string) bool { return byMethod[method] != nil }

// NeedsOpen reports whether an adapter must call [Caller.Open] before it handles the method.
func NeedsOpen(method string, stream bool) bool {
	c := lookup(method)
	return (stream || c.external) && c.scope != withoutAuth
}

// priority returns the priority of a request for memory.
func (cmd *command) priority(t target, essential bool) wire.Priority {
	switch {
	case t.immediate:
		return wire.PriorityImmediate
	case cmd == cmdStatus, cmd == cmdSetLimit, cmd.scope == onCluster:
		return wire.PriorityOperator
	case essential:
		return wire.PriorityEssential
	}
	return wire.PriorityOrdinary
}

// withoutTarget returns the rules that apply while the names in a request are not known.
func (cmd *command) withoutTarget() *command {
	c := *cmd
	if c.scope == onName || c.scope == onReadable || c.scope == onAllUnder {
		c.scope = onEachItem
	}
	return &c
}
