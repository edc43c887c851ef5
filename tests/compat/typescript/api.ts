// Compiles only if the current package still has the public API of the previous release. Additions are compatible. The
// script check copies this file into that release's package, next to a copy of the current one.
import type * as Now from "../../../current/typescript/dist/cjs/index.js";
import type * as NowTesting from "../../../current/typescript/dist/cjs/testing.js";
import type * as Was from "../dist/cjs/index.js";
import type * as WasTesting from "../dist/cjs/testing.js";

type Assignable<From extends To, To> = [From, To];

// Assignability alone would allow the removal of an optional field, so the types below also compare the keys.

/** A type that programs pass to the package. */
export type Input<Old extends New, New, _ extends keyof New> = [Old, New];

/** A type that programs receive from the package. */
export type Output<Old, New extends Old, _ extends keyof New> = [Old, New];

export type Values = [Assignable<typeof Now, typeof Was>, Assignable<typeof NowTesting, typeof WasTesting>];

export type Inputs = [
  Input<Was.Abortable, Now.Abortable, keyof Was.Abortable>,
  Input<Was.CampaignOptions, Now.CampaignOptions, keyof Was.CampaignOptions>,
  Input<Was.ClientOptions, Now.ClientOptions, keyof Was.ClientOptions>,
  Input<Was.CloseOptions, Now.CloseOptions, keyof Was.CloseOptions>,
  Input<Was.HistoryQuery, Now.HistoryQuery, keyof Was.HistoryQuery>,
  Input<Was.LockOptions, Now.LockOptions, keyof Was.LockOptions>,
  Input<Was.Mode, Now.Mode, keyof Was.Mode>,
  Input<Was.Part, Now.Part, keyof Was.Part>,
  Input<Was.ReadOptions, Now.ReadOptions, keyof Was.ReadOptions>,
  Input<Was.RunCoordinatorOptions, Now.RunCoordinatorOptions, keyof Was.RunCoordinatorOptions>,
  Input<Was.ShardWork, Now.ShardWork, never>,
  Input<Was.SpreadOptions, Now.SpreadOptions, keyof Was.SpreadOptions>,
  Input<Was.WaitOptions, Now.WaitOptions, keyof Was.WaitOptions>,
  Input<Was.Work<number>, Now.Work<number>, never>,
  Input<Was.fence.MysqlConnection, Now.fence.MysqlConnection, keyof Was.fence.MysqlConnection>,
  Input<Was.fence.PgClient, Now.fence.PgClient, keyof Was.fence.PgClient>,
  Input<Was.fence.StatementFunction, Now.fence.StatementFunction, never>,
  Input<Was.fence.Transaction, Now.fence.Transaction, keyof Was.fence.Transaction>,
  Input<WasTesting.NodeOptions, NowTesting.NodeOptions, keyof WasTesting.NodeOptions>,
];

export type Outputs = [
  Output<Was.AcquiredLock, Now.AcquiredLock, keyof Was.AcquiredLock>,
  Output<Was.Change, Now.Change, keyof Was.Change>,
  Output<Was.Client, Now.Client, keyof Was.Client>,
  Output<Was.ClusterStatus, Now.ClusterStatus, keyof Was.ClusterStatus>,
  Output<Was.Cutoff, Now.Cutoff, keyof Was.Cutoff>,
  Output<Was.CutoffReason, Now.CutoffReason, keyof Was.CutoffReason>,
  Output<Was.Deadlock, Now.Deadlock, keyof Was.Deadlock>,
  Output<Was.DetachableLock, Now.DetachableLock, keyof Was.DetachableLock>,
  Output<Was.Election, Now.Election, keyof Was.Election>,
  Output<Was.HeldPart, Now.HeldPart, keyof Was.HeldPart>,
  Output<Was.History, Now.History, keyof Was.History>,
  Output<Was.HistoryGap, Now.HistoryGap, keyof Was.HistoryGap>,
  Output<Was.HistoryRecord, Now.HistoryRecord, keyof Was.HistoryRecord>,
  Output<Was.HistorySummary, Now.HistorySummary, keyof Was.HistorySummary>,
  Output<Was.Holder, Now.Holder, keyof Was.Holder>,
  Output<Was.LimitReachedError, Now.LimitReachedError, keyof Was.LimitReachedError>,
  Output<Was.Lock, Now.Lock, keyof Was.Lock>,
  Output<Was.LockHeldError, Now.LockHeldError, keyof Was.LockHeldError>,
  Output<Was.LockState, Now.LockState, keyof Was.LockState>,
  Output<Was.NodeStatus, Now.NodeStatus, keyof Was.NodeStatus>,
  Output<Was.Reservation, Now.Reservation, keyof Was.Reservation>,
  Output<Was.RunCoordinator, Now.RunCoordinator, keyof Was.RunCoordinator>,
  Output<Was.SemaError, Now.SemaError, keyof Was.SemaError>,
  Output<Was.ShardWorker, Now.ShardWorker, keyof Was.ShardWorker>,
  Output<Was.StaleTokenError, Now.StaleTokenError, keyof Was.StaleTokenError>,
  Output<Was.Waiter, Now.Waiter, keyof Was.Waiter>,
  Output<WasTesting.TestNode, NowTesting.TestNode, keyof WasTesting.TestNode>,
];
