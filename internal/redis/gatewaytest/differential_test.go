//go:build linux

package gatewaytest

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var (
	firstSeed = flag.Uint64("seed", 1, "first seed of TestDifferential")
	seeds     = flag.Uint64("seeds", 16, "number of seeds of TestDifferential")
)

const stepsPerSeed = 250

// TestDifferential sends the same random commands to the gateway and to Redis, and compares the replies. It alternates
// between two gateways at random, so that each often starts from an outdated view of a key. It then repeats the
// commands as one pipeline in another database, where batching must not change any reply.
func TestDifferential(t *testing.T) {
	t.Parallel()
	redis := startRedis(t)
	c := startCluster(t, 1)
	gateways := []string{c.startGateway(t), c.startGateway(t)}
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			g := generator{Rand: rand.New(rand.NewPCG(seed, 0))}
			for _, name := range []string{"a", "b:{c}", "d/é f"} {
				g.keys = append(g.keys, fmt.Sprint(seed, name))
			}
			open := func(addr string, db uint64) *conn {
				c := connect(t, addr, 2+int(seed%2))
				expect(t, c, []exchange{{[]string{"SELECT", fmt.Sprint(db)}, "+OK"}})
				return c
			}
			db := seed / 2 % 2
			reference := open(redis, db)
			conns := []*conn{open(gateways[0], db), open(gateways[1], db)}
			var sent [][]string
			var replies []reply
			for range stepsPerSeed {
				gateway := conns[g.IntN(len(conns))]
				commands := g.step()
				if g.oneIn(3) {
					commands = append(commands, append([]string{"EVAL", dumpScript}, g.scriptArgs()...))
				}
				for _, args := range commands {
					sent = append(sent, args)
					replies = append(replies, compare(t, gateway, reference, g.keys, args))
				}
			}
			comparePipelined(t, open(gateways[0], 2), sent, replies)
		})
	}
}

func comparePipelined(t *testing.T, gateway *conn, commands [][]string, replies []reply) {
	sent := make(chan error, 1)
	go func() { sent <- gateway.send(commands...) }()
	for i, want := range replies {
		if got, err := gateway.read(); err != nil || normalize(got).String() != normalize(want).String() {
			t.Fatalf("%q\nin a pipeline: %v, %v\nby itself:     %v", commands[i], got, err, want)
		}
	}
	if err := <-sent; err != nil {
		t.Fatal(err)
	}
}

// TestTransactions compares the replies to transactions. A command that starts with "other" uses a second connection.
func TestTransactions(t *testing.T) {
	t.Parallel()
	servers := []string{startCluster(t, 1).startGateway(t), startRedis(t)}
	for i, dialog := range []string{
		"MULTI; SETNX k a; EXPIRE k 86400; PING; UNWATCH; TTL k; EXEC; MULTI; DEL k; DISCARD; GET k; MULTI; EXEC",
		"EXEC; DISCARD; MULTI; MULTI; SETNX k a; EXEC; GET k",
		"MULTI; WATCH k; SETNX k a; EXEC; GET k",
		"MULTI; SETNX k a; GET; EXEC; GET k",
		"WATCH k; GET k; MULTI; SET k a; EXEC; WATCH k j; GET k; MULTI; DEL k; EXEC; GET k",
		"WATCH k; other SETNX k b; MULTI; SETNX j a; EXEC; GET j; MULTI; SETNX j a; EXEC",
		"SETNX k a; WATCH k; other EXPIRE k 86400; WATCH k; MULTI; DEL k; EXEC; GET k",
		"SETNX k a; WATCH k; other DEL k; other SETNX k a; MULTI; DEL k; EXEC; GET k",
		"SETNX k a; WATCH k; other SET k b; UNWATCH; MULTI; GET k; EXEC",
		"SETNX k a; WATCH k; MULTI; DISCARD; other SET k b; MULTI; GET k; EXEC",
		"SETNX k a; WATCH k; SELECT 1; other SET k b; MULTI; GET k; EXEC",
		"SETNX k a; SELECT 3; EVAL redis.call('select',0)return(redis.call('get',KEYS[1])) 1 k; GET k",
		"MULTI; EVAL redis.call('select',15)return(redis.call('setnx',KEYS[1],1)) 1 k; GET k; EXEC; SELECT 15; GET k",
		"SETNX k a; EVAL redis.call('select',1)return(redis.error_reply('ERR')) 0; GET k",
		"EVAL return{redis.pcall('select',1),redis.pcall('select','x'),redis.pcall('select')} 0",
		"EVAL return{redis.pcall('select',-1),redis.call('setnx',KEYS[1],1)} 1 k; GET k",
		"EVAL return(redis.call('select',16)) 0",
	} {
		for _, protocol := range []int{2, 3} {
			var transcripts [2]string
			for s, addr := range servers {
				main := connect(t, addr, protocol)
				other := connect(t, addr, protocol)
				for line := range strings.SplitSeq(dialog, "; ") {
					c := main
					args := strings.Fields(line)
					if args[0] == "other" {
						c = other
						args = args[1:]
					}
					for j, arg := range args {
						if arg == "k" || arg == "j" {
							args[j] = fmt.Sprint(protocol, arg, i)
						}
					}
					transcripts[s] += fmt.Sprintf("%s => %v\n", line, normalize(c.must(t, args...)))
				}
			}
			if transcripts[0] != transcripts[1] {
				t.Errorf("gateway:\n%s\nRedis:\n%s", transcripts[0], transcripts[1])
			}
		}
	}
}

const dumpScript = `local state = {}
for i, key in ipairs(KEYS) do state[i] = {redis.call("get", key), redis.call("pttl", key)} end
return state`

// copyScript copies or deletes each key, with the suffix ARGV[1] for the source and ARGV[2] for the destination.
const copyScript = `for _, key in ipairs(KEYS) do
	redis.call("del", key .. ARGV[2])
	redis.call("copy", key .. ARGV[1], key .. ARGV[2])
end
return "copied"`

// compare sends a command to both servers. It allows for the intended differences that docs/clients/redis.md lists,
// and returns the gateway's reply.
func compare(t *testing.T, gateway, redis *conn, keys, args []string) reply {
	t.Helper()
	got := gateway.must(t, args...)
	if got.kind == '-' && strings.Contains(got.text, "cache") && createsBlindly(t, redis, args) {
		return got // Redis must not run it either
	}
	if got.kind == '-' && strings.HasPrefix(args[0], "EVAL") { // only the gateway discards the writes of a failed script
		copyKeys := func(from, to string) {
			command := slices.Concat([]string{"EVAL", copyScript, strconv.Itoa(len(keys))}, keys, []string{from, to})
			expect(t, redis, []exchange{{command, `$"copied"`}})
		}
		copyKeys("", "~")
		defer copyKeys("~", "")
	}
	want := redis.must(t, args...)
	if normalize(got).String() != normalize(want).String() {
		t.Fatalf("%q\ngateway: %v\nRedis:   %v", args, got, want)
	}
	return got
}

// createsBlindly reports whether args is a SET or MSET that would create a key without a condition.
func createsBlindly(t *testing.T, redis *conn, args []string) bool {
	absent := func(key string) bool { return redis.must(t, "EXISTS", key).text == "0" }
	switch strings.ToUpper(args[0]) {
	case "SET":
		conditional := func(option string) bool { return option == "NX" || option == "XX" || option == "IFEQ" }
		return len(args) > 2 && !slices.ContainsFunc(args[3:], conditional) && absent(args[1])
	case "MSET":
		for i := 1; i < len(args); i += 2 {
			if absent(args[i]) {
				return true
			}
		}
	}
	return false
}

// normalize rounds TTLs to days, and removes what depends on the Lua implementation from errors.
func normalize(r reply) reply {
	switch r.kind {
	case ':':
		n, _ := strconv.ParseInt(r.text, 10, 64)
		for _, unit := range []int64{day.Milliseconds(), int64(day.Seconds())} {
			if n > unit/2 {
				r.text = fmt.Sprint((n + unit/2) / unit * unit)
				break
			}
		}
	case '-':
		r.text, _, _ = strings.Cut(r.text, " script: ")
		if strings.Contains(r.text, "user_script") {
			r.text, _, _ = strings.Cut(r.text, " ")
		}
	}
	r.items = slices.Clone(r.items)
	for i, item := range r.items {
		r.items[i] = normalize(item)
	}
	return r
}
