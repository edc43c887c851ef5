//go:build linux

package conformance

import (
	"time"

	"github.com/semanode/sema/tests/conformance/internal/nodes"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// scenario is one black-box test. Each run has its own cluster and driver processes, and ends with the checks in
// checks_test.go.
type scenario struct {
	name string
	run  func(*scene)
	// target is the role of the node that faults apply to, in a cluster of three. If empty, the cluster has one node.
	target nodes.Role
	// cluster has the optional features of the cluster, such as a load balancer.
	cluster nodes.Config
	// requires lists the features without which the scenario is skipped.
	requires features
}

type features = []protocol.Feature

var (
	leaderCleanup = features{protocol.FeatureCleanup, protocol.FeatureCampaign}
	workerCleanup = features{protocol.FeatureCleanup, protocol.FeatureSpread}
)

var (
	balanced = nodes.Config{Balancers: 1}
	proxied  = nodes.Config{HTTPProxies: true}
	guarded  = nodes.Config{AccessTokens: []string{tokenRejectedByOne, tokenRejectedByAll}}

	httpBalanced = nodes.Config{HTTPBalancer: true}
	rateLimited  = nodes.Config{HTTPBalancer: true, AccessTokens: []string{limitedToken}, RequestRate: limitedRate}

	rateLimitedNode = nodes.Config{Metrics: true, AccessTokens: []string{limitedToken}, RequestRate: limitedRate}
)

func guardedBehind(balancers int) nodes.Config {
	return nodes.Config{AccessTokens: guarded.AccessTokens, Balancers: balancers}
}

// scenarios lists the slowest first, so that the others run while those wait.
var scenarios = []scenario{
	{name: "Certificates", run: certificates, requires: features{protocol.FeatureTLS}},
	{name: "LockAcrossSteps", run: lockAcrossSteps, target: nodes.Leader, requires: features{protocol.FeatureResume}},
	{name: "StandbyRejectedToken", run: standbyRejectedToken, cluster: guarded, requires: features{protocol.FeatureCampaign, protocol.FeatureAccessToken}},
	{name: "RotatedJWTs", run: rotatedJWTs, target: nodes.Follower, cluster: withJWTs(0), requires: features{protocol.FeatureJWT}},
	{name: "ExpiredJWT", run: expiredJWT, cluster: withJWTs(0), requires: features{protocol.FeatureJWT}},
	{name: "SlowRenewals", run: slowRenewals},
	{name: "FullNode", run: fullNode},
	{name: "ManyLocks", run: manyLocks, target: nodes.Leader},
	{name: "FollowerSlowThenPaused", run: followerSlowThenPaused, target: nodes.Follower},
	{name: "FollowerPausedOnSlowNetwork", run: followerPausedOnSlowNetwork, target: nodes.Follower},
	{name: "TwoBalancersCutOff", run: twoBalancersCutOff, target: nodes.Follower, cluster: nodes.Config{Balancers: 2}},
	{name: "LeaderCutOff", run: nodeFailure((*nodes.Cluster).CutOff), target: nodes.Leader},
	{name: "FollowerCutOff", run: nodeFailure((*nodes.Cluster).CutOff), target: nodes.Follower},
	{name: "LeaderPaused", run: nodeFailure((*nodes.Cluster).Pause), target: nodes.Leader},
	{name: "FollowerPaused", run: nodeFailure((*nodes.Cluster).Pause), target: nodes.Follower},
	{name: "LeaderKilled", run: nodeFailure((*nodes.Cluster).Kill), target: nodes.Leader},
	{name: "FollowerKilled", run: nodeFailure((*nodes.Cluster).Kill), target: nodes.Follower},
	{name: "BalancedStandby", run: balancedStandby, target: nodes.Follower, cluster: nodes.Config{Balancers: 1, Metrics: true}},
	{name: "StandbyAfterHeartbeats", run: standbyAfterHeartbeats, cluster: nodes.Config{HTTPProxies: true, Metrics: true}},
	{name: "BufferedStandby", run: bufferedStandby, cluster: nodes.Config{HTTPProxies: true, Metrics: true}},
	{name: "RejectedToken", run: rejectedToken, target: nodes.Leader, cluster: guarded, requires: features{protocol.FeatureAccessToken}},
	{name: "BalancedRejectedToken", run: balancedRejectedToken, target: nodes.Leader, cluster: guardedBehind(1), requires: features{protocol.FeatureAccessToken}},
	{name: "BalancedRejectedRelease", run: balancedRejectedRelease, target: nodes.Leader, cluster: guardedBehind(1), requires: features{protocol.FeatureAccessToken}},
	{name: "TwoBalancersRejectedToken", run: twoBalancersRejectedToken, target: nodes.Leader, cluster: guardedBehind(2), requires: features{protocol.FeatureAccessToken}},
	{name: "JWTRejectedByOneNode", run: jwtRejectedByOneNode, target: nodes.Leader, cluster: withJWTs(0), requires: features{protocol.FeatureJWT}},
	{name: "BalancedJWTRejectedByOneNode", run: jwtRejectedByOneNode, target: nodes.Leader, cluster: withJWTs(1), requires: features{protocol.FeatureJWT}},
	{name: "RejectedTokenConnections", run: rejectedTokenConnections, cluster: guardedBehind(3), requires: features{protocol.FeatureAccessToken}},
	{name: "ForeignRenewal", run: foreignRenewal(1), cluster: proxied},
	{name: "ForeignRenewalInBatch", run: foreignRenewal(locksForBatches), cluster: proxied, requires: features{protocol.FeatureBatch}},
	{name: "ShortFaultOfManyRenewals", run: shortFaultOfManyRenewals},
	{name: "BalancedFollowerPaused", run: balancedFollowerPaused, target: nodes.Follower, cluster: balanced},
	{name: "HTTPBalancerFollowerPaused", run: httpBalancerFollowerPaused, target: nodes.Follower, cluster: httpBalanced},
	{name: "HTTPBalancerSlowNode", run: httpBalancerSlowNode, cluster: httpBalanced},
	{name: "HTTPBalancerRateLimit", run: httpBalancerRateLimit, cluster: rateLimited, requires: features{protocol.FeatureAccessToken}},
	{name: "RateLimitedWaits", run: rateLimitedWaits, cluster: rateLimitedNode, requires: features{protocol.FeatureAccessToken}},
	{name: "FollowerCannotForward", run: followerCannotForward, target: nodes.Follower},
	{name: "RecreatedCluster", run: recreatedCluster},
	{name: "LeaderAddressOfAnotherCluster", run: leaderAddressOfAnotherCluster},
	{name: "RestoredCluster", run: restoredCluster},
	{name: "ClockTokens", run: clockTokens},
	{name: "DeadPooledConnections", run: deadPooledConnections},
	{name: "NoListener", run: noListener},
	{name: "MissingTLSSettings", run: missingTLSSettings},

	{name: "DifferentLists", run: differentLists, requires: features{protocol.FeatureSpread}},
	{name: "CrashLoop", run: crashLoop, requires: features{protocol.FeatureSpread}},
	{name: "CleanupAfterMove", run: cleanupAfterMove(protocol.BlockGraceful), requires: workerCleanup},
	{name: "CleanupOfLostShard", run: cleanupAfterLoss(protocol.OpSpread), requires: workerCleanup},
	{name: "CleanupOfLostTerm", run: cleanupAfterLoss(protocol.OpCampaign), requires: leaderCleanup},
	{name: "CleanupOfWorker", run: cleanupAfterClose(protocol.OpSpread, protocol.BlockGraceful), requires: workerCleanup},
	{name: "CleanupOfLeader", run: cleanupAfterClose(protocol.OpCampaign, protocol.BlockGraceful), requires: leaderCleanup},
	{name: "CleanupOfBlock", run: cleanupAfterClose(protocol.OpAcquire, protocol.BlockGraceful), requires: features{protocol.FeatureCleanup}},
	{name: "CleanupFailsAfterMove", run: cleanupAfterMove(protocol.BlockFailing), requires: workerCleanup},
	{name: "CleanupOfLeaderFails", run: cleanupAfterClose(protocol.OpCampaign, protocol.BlockFailing), requires: leaderCleanup},

	{name: "ResultDuringPartition", run: resultDuringPartition},
	{name: "SlewedClock", run: slewedClock, requires: features{protocol.FeatureSlew}},
	{name: "PartitionedHolder", run: partitionedHolder},
	{name: "PausedHolder", run: pausedHolder},
	{name: "PausedHolderSignal", run: pausedHolderSignal, requires: features{protocol.FeatureBlocks}},
	{name: "ReleaseRetriedAfterLoss", run: releaseRetriedAfterLoss},
	{name: "ForcedRelease", run: forcedRelease},
	{name: "LeaderMissesLoss", run: leaderMissesLoss, requires: features{protocol.FeatureCampaign}},

	{name: "MaximumHold", run: maximumHold, requires: features{protocol.FeatureCutoff}},
	{name: "Revocation", run: revocation(0), requires: features{protocol.FeatureCutoff}},
	{name: "RevocationWithGrace", run: revocation(longTTL), requires: features{protocol.FeatureCutoff}},
	{name: "RevocationDuringPartition", run: revocationDuringPartition},

	{name: "MultiLockAcrossFailover", run: multiLockAcrossFailover, target: nodes.Leader, requires: features{protocol.FeatureMulti}},
	{name: "MultiLockOppositeOrders", run: multiLockOppositeOrders, requires: features{protocol.FeatureMulti}},
	{name: "MultiLockLostReclaim", run: multiLockLostReclaim, requires: features{protocol.FeatureMulti}},
	{name: "MultiLockAllOrNothing", run: multiLockAllOrNothing, requires: features{protocol.FeatureMulti}},

	{name: "PoolAcrossFailover", run: poolAcrossFailover, target: nodes.Leader, requires: features{protocol.FeaturePool}},
	{name: "PoolBusy", run: poolBusy, requires: features{protocol.FeaturePool}},
	{name: "PoolCanceled", run: poolCanceled, requires: features{protocol.FeaturePool, protocol.FeatureCancel}},

	{name: "SlowResponses", run: slowResponses},
	{name: "ExpiredGrant", run: expiredGrant},
	{name: "LostAcquireRequest", run: lostAcquire(stallRequests)},
	{name: "LostAcquireResponse", run: lostAcquire(stallResponses)},
	{name: "LostGrant", run: lostGrant},
	{name: "LostReleaseRequest", run: lostRelease(stallRequests)},
	{name: "LostReleaseResponse", run: lostRelease(stallResponses)},
	{name: "DuplicatedWait", run: duplicatedAcquire(options{})},
	{name: "DuplicatedTry", run: duplicatedAcquire(options{tryOnce: true})},
	{name: "DuplicatedResponse", run: duplicatedResponse},
	{name: "ForeignGrant", run: foreignGrant, cluster: proxied},
	{name: "ReplayedRequests", run: replayedRequests},

	{name: "CancelAtRandom", run: cancelAtRandom(0), requires: features{protocol.FeatureCancel}},
	{name: "CancelAtRandomWithMinimumHold", run: cancelAtRandom(longTTL), requires: features{protocol.FeatureCancel}},
	{name: "CancelDuringGrant", run: cancelDuringGrant, requires: features{protocol.FeatureCancel}},
	{name: "WaitExpiresAtRandom", run: waitExpiresAtRandom},
	{name: "CloseWatchDuringRead", run: closeWatchDuringRead, requires: features{protocol.FeatureWatch}},

	{name: "ReleaseStopsWork", run: releaseStopsWork, requires: features{protocol.FeatureBlocks}},
	{name: "Shutdown", run: shutdown, requires: features{protocol.FeatureBlocks}},

	{name: "Mutex", run: contention(1)},
	{name: "Semaphore", run: contention(3)},
	{name: "MutexAcrossFailover", run: contentionAcrossFailover, target: nodes.Leader},
	{name: "FIFO", run: fifo},
	{name: "FreePermits", run: freePermits},
	{name: "ExpiredPermits", run: expiredPermits},
	{name: "SemaphoreFIFO", run: semaphoreFIFO},
	{name: "LockWithinItself", run: lockWithinItself, requires: features{protocol.FeatureBlocks}},
	{name: "MinimumHold", run: minimumHold},
	{name: "CopiedClient", run: copiedClient, requires: features{protocol.FeatureCopy}},
	{name: "SharedLockObject", run: sharedLockObject, requires: features{protocol.FeatureShare}},
}

const (
	// longTTL is the default. It outlasts every scenario, so expiry cannot hide a leaked lock.
	longTTL = time.Hour
	// shortTTL is for locks that a scenario lets expire.
	shortTTL = 4 * time.Second
	// renewalTTL is for locks that must survive a fault of their renewals. A [stallMeter] judges their loss.
	renewalTTL = 6 * time.Second
)

// job is the name of the lock in scenarios that need only one.
const job = "job"
