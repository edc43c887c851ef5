package transport

import (
	"google.golang.org/grpc/health/grpc_health_v1"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	reflectionv1alpha "google.golang.org/grpc/reflection/grpc_reflection_v1alpha"

	"github.com/semanode/sema"
	"github.com/semanode/sema/access"
	"github.com/semanode/sema/transport/semav1"
)

// scope says on which names a caller needs the right.
type scope int

const (
	onName     scope = iota // the name in each request
	onNames                 // each name in the request, by itself
	onPrefix                // those under the prefix that the caller has it on: the answer has only them
	onAllUnder              // every name that starts with the prefix in the request
	onAnything              // any name at all
	onCluster               // none: the right is on the cluster
	onCalls                 // none: each call in the stream is checked by itself
	toAnyone                // none: everybody may call the method, also without an identity
)

// requirement is what a caller of a method needs.
type requirement struct {
	right access.Right
	scope scope
	// audit, unless empty, is how the audit log names the action.
	audit string
}

// requirements has a row for every method of the client port, as TestEveryMethodNeedsARight checks.
// A method without a row is denied.
//
// Health checks are open to everybody: a load balancer has no identity, and they say no more than a
// connection that is refused. Reflection says no more than the published schema, but would show to
// strangers what there is to attack.
var requirements = map[string]requirement{
	semav1.Sema_Acquire_FullMethodName:      {right: access.Acquire},
	semav1.Sema_Wait_FullMethodName:         {right: access.Acquire},
	semav1.Sema_Touch_FullMethodName:        {right: access.Acquire},
	semav1.Sema_TouchAll_FullMethodName:     {right: access.Acquire, scope: onNames},
	semav1.Sema_Release_FullMethodName:      {right: access.Acquire},
	semav1.Sema_ForceRelease_FullMethodName: {right: access.Force, audit: "hold ended by force"},
	semav1.Sema_Get_FullMethodName:          {right: access.Read},
	semav1.Sema_List_FullMethodName:         {right: access.Read, scope: onPrefix},
	semav1.Sema_Status_FullMethodName:       {right: access.Read, scope: onAnything},
	semav1.Sema_Exchange_FullMethodName:     {right: access.Read, scope: onCalls},

	semav1.Sema_Join_FullMethodName:               {right: access.Admin, scope: onCluster, audit: "member joined"},
	semav1.Sema_FindMember_FullMethodName:         {right: access.Admin, scope: onCluster},
	semav1.Sema_Remove_FullMethodName:             {right: access.Admin, scope: onCluster, audit: "member removed"},
	semav1.Sema_TransferLeadership_FullMethodName: {right: access.Admin, scope: onCluster, audit: "leadership transferred"},

	semav1.Watcher_Watch_FullMethodName: {right: access.Read, scope: onPrefix},

	// A backup has every name, token and client.
	semav1.Backup_Save_FullMethodName: {right: access.Admin, scope: onCluster, audit: "backup taken"},

	semav1.Force_CountHolds_FullMethodName: {right: access.Force, scope: onAllUnder},
	semav1.Force_EndHolds_FullMethodName:   {right: access.Force, scope: onAllUnder, audit: "holds ended by force"},

	grpc_health_v1.Health_Check_FullMethodName: {scope: toAnyone},
	grpc_health_v1.Health_List_FullMethodName:  {scope: toAnyone},
	grpc_health_v1.Health_Watch_FullMethodName: {scope: toAnyone},

	reflectionv1.ServerReflection_ServerReflectionInfo_FullMethodName:      {right: access.Read, scope: onAnything},
	reflectionv1alpha.ServerReflection_ServerReflectionInfo_FullMethodName: {right: access.Read, scope: onAnything},
}

// neverRefused has the methods that count towards an identity's rate, but are carried out even
// beyond it. They keep a hold or give it back, and to refuse them would cost somebody the hold.
var neverRefused = map[string]bool{
	semav1.Sema_Touch_FullMethodName:    true,
	semav1.Sema_TouchAll_FullMethodName: true,
	semav1.Sema_Release_FullMethodName:  true,
}

// callRights has the rights for the calls of an exchange.
var callRights = [...]access.Right{
	0:             access.Admin, // a method that this version does not know
	MethodAcquire: access.Acquire,
	MethodWait:    access.Acquire,
	MethodTouch:   access.Acquire,
	MethodRelease: access.Acquire,
	MethodGet:     access.Read,
}

// SomebodyElse replaces the owner of a lock in responses to callers that may acquire the name but
// not read it. The token in such a response is 0.
const SomebodyElse = "somebody else"

// mayRead reports whether the caller may know who holds a name. A nil caller may.
func (c *caller) mayRead(name string) bool {
	if c == nil {
		return true
	}
	k := c.authenticate()
	return k.err == nil && k.id.Has(access.Read, name)
}

// redact removes from an answer who holds a name, unless the caller may know that. It leaves that
// there is a hold, and until when: clients need it, and could find it out by asking again and
// again.
func (c *caller) redact(name string, info *sema.Info) {
	if info.Token != 0 && info.Status != sema.Acquired && !c.mayRead(name) {
		info.Owner, info.Token = SomebodyElse, 0
		info.SetSharing(sema.Sharing{}) // the fence has tokens
		info.SetPermitUsage(0, 0)
	}
}

// redactMessage is redact for a call that did not come in an exchange.
func (c *caller) redactMessage(m, resp any) {
	named, ok := m.(interface{ GetName() string })
	if !ok {
		return
	}
	switch resp := resp.(type) {
	case *semav1.AcquireResponse:
		c.redactInfo(named.GetName(), resp.GetInfo())
	case *semav1.WaitResponse:
		c.redactInfo(named.GetName(), resp.GetInfo())
		c.redactInfo(named.GetName(), resp.GetHolder())
	case *semav1.ForceReleaseResponse: // the caller knows the token, which was in the request
		if info := resp.GetInfo(); info.GetOwner() != "" && !c.mayRead(named.GetName()) {
			info.Owner = SomebodyElse
		}
	}
}

func (c *caller) redactInfo(name string, info *semav1.Info) {
	if info.GetToken() != 0 && info.GetStatus() != semav1.Status_ACQUIRED && !c.mayRead(name) {
		info.Owner, info.Token, info.Sharing = SomebodyElse, 0, nil
	}
}
