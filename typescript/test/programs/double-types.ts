// Compiles only if a client provides detach, and test doubles without it are still accepted. It is never run.
import { type AcquiredLock, Client, type DetachableLock, type Lock, type LockOptions, type Work } from "semanode";

declare const base: Lock;
const double: AcquiredLock = { ...base, markDone() {} };

export const returning: Pick<Client, "lock" | "tryLock"> = {
  lock: async (name) => ({ ...double, name }),
  tryLock: async (name) => (name ? double : null),
};

export const running: Pick<Client, "withLock"> = {
  async withLock<T>(_: string, second: LockOptions | Work<T> | undefined, third?: Work<T>) {
    const work = (third ?? second) as Work<T>;
    return await work(double);
  },
};

export class Subclass extends Client {
  override async lock(): Promise<AcquiredLock> {
    return double;
  }
}

// Mocking libraries derive their types in this way.
export const mockedLock: ReturnType<Client["lock"]> = Promise.resolve(double);
export const mockedTryLock: ReturnType<Client["tryLock"]> = Promise.resolve(double);
export const mockedWithLock = (...[, , work]: Parameters<Client["withLock"]>) => work(double);

// @ts-expect-error: a double must still return a lock
export const wrong: Pick<Client, "lock"> = { lock: async () => "lock" };

export async function use(client: Client, work: Work<number>): Promise<void> {
  const { detach } = await client.lock("a");
  await detach();
  await (await client.tryLock("a"))?.detach();
  await client.withLock("a", (lock) => lock.detach());
  await client.withLock<void>("a", {}, (lock) => lock.detach());
  await client.withLock("a", (lock: DetachableLock) => lock.detach());
  await client.withLock("a", (lock: Lock) => lock.check());
  (await client.withLock("a", work)) satisfies number;
  const acquired: AcquiredLock = await client.lock("a");
  // @ts-expect-error: only the subtype has the method
  acquired.detach();
  // @ts-expect-error: a leader must not hand on its lock
  client.campaign("a", (lock) => lock.detach());
  // @ts-expect-error: nor may the work of a shard
  client.spread("a", ["0"], (_, lock) => lock.detach());
  // @ts-expect-error: a string is not a list of shards
  client.spread("a", "01", () => {});
  // @ts-expect-error: a worker is not an election
  client.spread("a", ["0"], { ttl: 1000 }, () => {}).isLeader();
}
