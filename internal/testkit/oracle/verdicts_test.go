package oracle_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/oracle"
)

func TestEnough(t *testing.T) {
	h := newHistory(acquired("x", 0, 1, 1), unknown(released("x", 2, 3, 1)), notFound("y", 4, 5))
	expect(t, oracle.Enough(h, oracle.Limits{MinOps: 1}))
	expect(t, oracle.Enough(h, oracle.Limits{MinOps: 2}), "enough")
	expect(t, oracle.Enough(newHistory(), oracle.Limits{}))
}

// verdictTest is a history, and whether a verdict accepts it.
type verdictTest struct {
	oracle.History
	valid bool
}

func runVerdict(t *testing.T, name string, verdict func(oracle.History, oracle.Limits) oracle.Report, tests map[string]verdictTest) {
	for subtest, test := range tests {
		t.Run(subtest, func(t *testing.T) {
			if r := verdict(test.History, oracle.Limits{}); test.valid {
				expect(t, r)
			} else {
				expect(t, r, name)
			}
		})
	}
}

func TestGenuine(t *testing.T) {
	verdict := func(h oracle.History, l oracle.Limits) oracle.Report { return oracle.Genuine(h, nil, l) }
	runVerdict(t, "genuine", verdict, map[string]verdictTest{
		"shown to another":                                 {newHistory(acquired("x", 0, 1, 1), refused("y", 2, 3, 1)), true},
		"shown before its own response":                    {newHistory(unknown(acquired("x", 0, 9, 1)), showing(1, refused("y", 2, 3, 1))), true},
		"shown at the instant of its request":              {newHistory(unknown(acquired("x", 3, 9, 1)), showing(1, refused("y", 2, 3, 1))), true},
		"shown before its request":                         {newHistory(unknown(acquired("x", 4, 9, 1)), showing(1, refused("y", 2, 3, 1))), false},
		"stale, and long gone":                             {newHistory(acquired("x", 0, 1, 1), released("x", 2, 3, 1), stale("y", 20, 21, 1)), true},
		"stale, and never there":                           {newHistory(acquired("x", 0, 1, 1), showing(7, stale("y", 20, 21, 1))), false},
		"holder never requested it":                        {newHistory(showing(7, found("y", 2, 3, 1))), false},
		"of another semaphore":                             {newHistory(onName("b", acquired("x", 0, 1, 1)), showing(1, found("y", 2, 3, 1))), false},
		"a response about another semaphore":               {newHistory(acquired("x", 0, 1, 1), responseForAnotherName()), false},
		"granted with other options":                       {newHistory(changedTerms()), false},
		"given another client's hold":                      {newHistory(acquired("x", 0, 1, 1), showing(1, acquired("y", 2, 3, 1))), false},
		"a response that was lost shows nothing":           {newHistory(acquired("x", 0, 1, 1), unknown(showing(7, found("y", 2, 3, 1)))), true},
		"expired lock described to the reclaiming acquire": {newHistory(acquired("x", 0, 1, 1), forced("y", 11, 12, 1)), true},
		"holder described in an error":                     {newHistory(acquired("x", 0, 1, 1), heldBy(1, 1)), true},
	})
}

// changedTerms returns an acquire that requested a shared lock and was granted an exclusive one.
func changedTerms() oracle.Op {
	op := acquired("x", 0, 1, 1)
	op.Terms = reader
	return op
}

// responseForAnotherName returns a call whose response is about a different name.
func responseForAnotherName() oracle.Op {
	op := showing(1, found("y", 4, 5, 1))
	op.Info.Name = "z"
	return op
}

// heldBy returns a failed lock whose HeldError describes the hold of op number n.
func heldBy(n int, token uint64) oracle.Op {
	op := showing(n, refused("y", 2, 3, token))
	op.Outcome = oracle.Failed
	op.Class = oracle.HeldByOther
	return op
}

func TestTokensRise(t *testing.T) {
	runVerdict(t, "tokens rise", oracle.TokensRise, map[string]verdictTest{
		"one after the other":                {newHistory(acquired("x", 0, 1, 1), acquired("y", 2, 3, 2)), true},
		"falling":                            {newHistory(acquired("x", 0, 1, 2), acquired("y", 2, 3, 1)), false},
		"falling on another name":            {newHistory(acquired("x", 0, 1, 2), onName("b", acquired("y", 2, 3, 1))), false},
		"falling, and they overlap":          {newHistory(acquired("x", 0, 2, 2), acquired("y", 1, 3, 1)), true},
		"falling in one instant":             {newHistory(acquired("x", 0, 1, 2), acquired("y", 1, 3, 1)), true},
		"falling in one instant, in order":   {oracle.History{Ops: numbered(newHistory(acquired("x", 0, 1, 2), acquired("y", 1, 3, 1)).Ops...)}, false},
		"a wait that began long ago":         {newHistory(waited("y", 0, 9, 1), onName("b", acquired("x", 2, 3, 2))), true},
		"below one that was only seen":       {newHistory(unknown(acquired("x", 0, 1, 0)), showing(1, refused("z", 2, 3, 5)), onName("b", acquired("y", 4, 5, 4))), false},
		"one token twice":                    {newHistory(acquired("x", 0, 3, 1), acquired("y", 0, 3, 1)), false},
		"one token on two names":             {newHistory(acquired("x", 0, 3, 1), onName("b", acquired("y", 0, 3, 1))), false},
		"one token with two owners":          {newHistory(acquired("x", 0, 3, 1), showing(3, found("y", 4, 5, 1)), unknown(acquired("z", 0, 3, 0))), false},
		"below one that came and went since": {newHistory(acquired("x", 0, 1, 1), acquired("y", 2, 3, 3), acquired("z", 4, 5, 2)), false},
	})
}

func TestExclusion(t *testing.T) {
	runVerdict(t, "exclusion", oracle.Exclusion, map[string]verdictTest{
		"one after the other":                        {newHistory(acquired("x", 0, 1, 1), released("x", 2, 3, 1), acquired("y", 2, 3, 2)), true},
		"both at once":                               {newHistory(acquired("x", 0, 1, 1), acquired("y", 2, 3, 2)), false},
		"both at once, on two names":                 {newHistory(acquired("x", 0, 1, 1), onName("b", acquired("y", 2, 3, 2))), true},
		"until the last moment":                      {newHistory(acquired("x", 0, 1, 1), acquired("y", 2, 9.89, 2)), true},
		"a moment before the last":                   {newHistory(acquired("x", 0, 1, 1), acquired("y", 2, 9.88, 2)), false},
		"longer by a renewal":                        {newHistory(acquired("x", 0, 1, 1), touched("x", 5, 6, 1), acquired("y", 9, 10, 2)), false},
		"not longer by a renewal of unknown outcome": {newHistory(acquired("x", 0, 1, 1), unknown(touched("x", 5, 6, 1)), acquired("y", 9, 10, 2)), true},
		"a renewal reports the lock gone":            {newHistory(acquired("x", 0, 1, 1), withError(touched("x", 5, 6, 1), oracle.NotHeld), acquired("y", 5, 6, 2)), true},
		"release without a token":                    {newHistory(acquired("x", 0, 1, 1), released("x", 2, 3, 0), acquired("y", 2, 3, 2)), true},
		"a release of unknown outcome":               {newHistory(acquired("x", 0, 1, 1), unknown(released("x", 2, 3, 1)), acquired("y", 2, 3, 2)), true},
		"ended by an administrator":                  {newHistory(acquired("x", 0, 1, 1), forceReleased("z", 2, 3, 1), acquired("y", 2, 3, 2)), true},
		"response arrives after the TTL":             {newHistory(waited("x", 0, 20, 1), acquired("y", 15, 16, 2)), true},
		"acquire after a handle ends":                {with(newHistory(acquired("x", 0, 1, 1), acquired("y", 20, 25, 2)), handle(1, "x", 1, 1, 25)), true},
		"acquire before a handle ends":               {with(newHistory(acquired("x", 0, 1, 1), acquired("y", 20, 25, 2)), handle(1, "x", 1, 1, 25.001)), false},
		"two handles":                                {with(newHistory(acquired("x", 0, 1, 1), acquired("y", 20, 25, 2)), handle(1, "x", 1, 1, 40), handle(2, "y", 2, 30, 50)), false},
		"a handle of what an administrator ended":    {with(newHistory(acquired("x", 0, 1, 1), forceReleased("z", 20, 21, 1), acquired("y", 20, 25, 2)), lostHandle(1, "x", 1, 1, 28, 30)), true},
		"handle without a recorded op":               {with(newHistory(acquired("y", 20, 25, 2)), handle(9, "x", 1, 1, 26)), false},

		"two readers":                                 {newHistory(on(reader, acquired("x", 0, 1, 1)), on(reader, acquired("y", 2, 3, 2))), true},
		"a reader and a writer":                       {newHistory(on(reader, acquired("x", 0, 1, 1)), acquired("y", 2, 3, 2)), false},
		"two of two":                                  {newHistory(on(oneOfTwo, acquired("x", 0, 1, 1)), on(oneOfTwo, acquired("y", 2, 3, 2))), true},
		"three of two":                                {newHistory(on(oneOfTwo, acquired("x", 0, 1, 1)), on(oneOfTwo, acquired("y", 2, 3, 2)), on(reader, acquired("z", 4, 5, 3))), false},
		"three of two, one after the other":           {newHistory(on(oneOfTwo, acquired("x", 0, 1, 1)), on(oneOfTwo, acquired("y", 2, 3, 2)), released("x", 3, 4, 1), on(reader, acquired("z", 4, 5, 3))), true},
		"weight exceeds the smallest limit":           {newHistory(on(oneOfTwo, acquired("x", 0, 1, 1)), on(heavy, acquired("y", 2, 3, 2))), false},
		"finished, and its minimum hold time is over": {newHistory(on(forAnHour, acquired("x", 0, 1, 1)), released("x", 2, 3, 1), acquired("y", 3563.98, 3563.99, 2)), true},
		"finished, and its minimum hold time is not":  {newHistory(on(forAnHour, acquired("x", 0, 1, 1)), released("x", 2, 3, 1), acquired("y", 3563.97, 3563.98, 2)), false},
		"finished, and then force-released":           {newHistory(on(forAnHour, acquired("x", 0, 1, 1)), released("x", 2, 3, 1), forceReleased("z", 4, 5, 1), acquired("y", 4, 6, 2)), true},
		"one holder overlaps two others":              {with(newHistory(acquired("x", 0, 1, 1), acquired("y", 2, 3, 2), acquired("z", 14, 15, 3)), handle(1, "x", 1, 1, 20)), false},
	})
}

func TestSlots(t *testing.T) {
	runVerdict(t, "slots unique", oracle.Slots, map[string]verdictTest{
		"each has its own":           {newHistory(on(oneOfTwo, acquired("x", 0, 1, 1), "0"), on(oneOfTwo, acquired("y", 2, 3, 2), "1")), true},
		"two have the same":          {newHistory(on(oneOfTwo, acquired("x", 0, 1, 1), "1"), on(oneOfTwo, acquired("y", 2, 3, 2), "1")), false},
		"one after the other":        {newHistory(on(oneOfTwo, acquired("x", 0, 1, 1), "1"), released("x", 1, 2, 1), on(oneOfTwo, acquired("y", 2, 3, 2), "1")), true},
		"as many as it weighs":       {newHistory(on(heavy, acquired("x", 0, 1, 1), "0", "2")), true},
		"fewer than it weighs":       {newHistory(on(heavy, acquired("x", 0, 1, 1), "0")), false},
		"beyond the permits":         {newHistory(on(heavy, acquired("x", 0, 1, 1), "0", "3")), false},
		"a reader has none":          {newHistory(on(reader, acquired("x", 0, 1, 1)), on(oneOfTwo, acquired("y", 2, 3, 2), "0")), true},
		"two locks, which is enough": {newHistory(acquired("x", 0, 1, 1), acquired("y", 2, 3, 2)), true},
	})
}

func TestNothingLost(t *testing.T) {
	verdict := func(h oracle.History, l oracle.Limits) oracle.Report { return oracle.NothingLost(h, nil, l) }
	runVerdict(t, "nothing lost", verdict, map[string]verdictTest{
		"there":                                              {newHistory(acquired("x", 0, 1, 1), found("y", 2, 3, 1), refused("y", 3, 4, 1), touched("x", 5, 6, 1)), true},
		"a renewal finds it gone":                            {newHistory(acquired("x", 0, 1, 1), withError(touched("x", 5, 6, 1), oracle.NotHeld)), false},
		"a renewal finds it gone, in time":                   {newHistory(acquired("x", 0, 1, 1), withError(touched("x", 5, 9.89, 1), oracle.NotHeld)), true},
		"after a renewal it is good for longer":              {newHistory(acquired("x", 0, 1, 1), touched("x", 5, 6, 1), withError(touched("x", 9, 10, 1), oracle.NotHeld)), false},
		"as the handle says":                                 {with(newHistory(acquired("x", 0, 1, 1), notFound("y", 15, 16)), lostHandle(1, "x", 1, 1, 20, 20)), false},
		"another client has it":                              {newHistory(acquired("x", 0, 1, 1), acquired("y", 2, 3, 2)), false},
		"another request began before the grant":             {newHistory(acquired("x", 0, 3, 1), waited("y", 2, 9, 2)), true},
		"another client is shown":                            {newHistory(acquired("x", 0, 1, 1), unknown(waited("y", 0, 1, 2)), showing(2, found("z", 2, 3, 2))), false},
		"get finds no holder":                                {newHistory(acquired("x", 0, 1, 1), notFound("z", 2, 3)), false},
		"forced release finds no holder":                     {newHistory(acquired("x", 0, 1, 1), withError(forceReleased("z", 2, 3, 1), oracle.NotFound)), true}, // the client's first try may have ended the hold
		"forced release of another token finds no holder":    {newHistory(acquired("x", 0, 1, 2), withError(forceReleased("z", 2, 3, 1), oracle.NotFound)), false},
		"free in the meantime":                               {newHistory(acquired("x", 0, 1, 1), meantime("z", 2, 3)), false},
		"reclaimed as expired":                               {newHistory(acquired("x", 0, 1, 1), forced("z", 2, 3, 1)), false},
		"reclaimed as expired while it is released":          {newHistory(acquired("x", 0, 1, 1), released("x", 2, 3, 1), forced("z", 2, 3, 1)), false},
		"reclaimed as expired in time":                       {newHistory(acquired("x", 0, 1, 1), forced("z", 9, 10, 1)), true},
		"released":                                           {newHistory(acquired("x", 0, 1, 1), released("x", 2, 3, 1), notFound("z", 2, 3)), true},
		"release without a token":                            {newHistory(acquired("x", 0, 1, 1), released("x", 2, 3, 0), notFound("z", 2, 3)), true},
		"another client's release without a token":           {newHistory(acquired("x", 0, 1, 1), released("y", 2, 3, 0), notFound("z", 2, 3)), false},
		"found gone, and then released":                      {newHistory(acquired("x", 0, 1, 1), notFound("z", 2, 3), released("x", 4, 5, 1)), false},
		"released by force":                                  {newHistory(acquired("x", 0, 1, 1), unknown(forceReleased("w", 2, 3, 1)), notFound("z", 4, 5)), true},
		"the handle was unlocked":                            {with(newHistory(acquired("x", 0, 1, 1), notFound("z", 4, 5)), handle(1, "x", 1, 1, 5)), true},
		"the handle was not unlocked yet":                    {with(newHistory(acquired("x", 0, 1, 1), notFound("z", 4, 5)), handle(1, "x", 1, 1, 5.1)), false},
		"never acknowledged":                                 {newHistory(unknown(acquired("x", 0, 1, 1)), showing(1, found("z", 2, 3, 1)), notFound("z", 4, 5)), true},
		"rejection names a past holder":                      {newHistory(acquired("x", 0, 1, 1), released("x", 2, 3, 1), acquired("y", 4, 5, 2), refused("z", 6, 7, 1)), false},
		"a stale response":                                   {newHistory(acquired("x", 0, 1, 1), released("x", 2, 3, 1), acquired("y", 4, 5, 2), stale("z", 6, 7, 1)), true},
		"the handle lost it before its time":                 {with(newHistory(acquired("x", 0, 1, 1)), lostHandle(1, "x", 1, 1, 5, 9)), false},
		"the handle lost it in its time":                     {with(newHistory(acquired("x", 0, 1, 1)), lostHandle(1, "x", 1, 1, 9, 9)), true},
		"the handle lost it to an administrator":             {with(newHistory(acquired("x", 0, 1, 1), pending(forceReleased("z", 4, 5, 1))), lostHandle(1, "x", 1, 1, 5, 9)), true},
		"lost before its time, and then unlocked at once":    {with(newHistory(acquired("x", 0, 1, 1), released("x", 5, 6, 1)), lostHandle(1, "x", 1, 1, 5, 9)), false},
		"lost in the instant in which it was force-released": {with(newHistory(acquired("x", 0, 1, 1), forceReleased("z", 5, 6, 1)), lostHandle(1, "x", 1, 1, 5, 9)), true},
		"the handle winds down":                              {with(newHistory(acquired("x", 0, 1, 1)), windingDown(lostHandle(1, "x", 1, 1, 5, 9), 4)), true},
	})
	runVerdict(t, "nothing lost", verdict, map[string]verdictTest{
		"another client has it, too":       {newHistory(on(reader, acquired("x", 0, 1, 1)), on(reader, acquired("y", 2, 3, 2)), found("z", 3, 4, 1)), true},
		"a conflicting request is granted": {newHistory(on(reader, acquired("x", 0, 1, 1)), acquired("y", 2, 3, 2)), false},
		"there was capacity for another":   {newHistory(on(reader, acquired("x", 0, 1, 1)), on(reader, meantime("y", 2, 3))), true},
		"there was capacity for a writer":  {newHistory(on(reader, acquired("x", 0, 1, 1)), meantime("y", 2, 3)), false},
		"another is reclaimed as expired":  {newHistory(on(reader, acquired("x", 0, 1, 1)), on(reader, acquired("y", 2, 3, 2)), forced("z", 13, 14, 1)), true},
		"finished, and cannot be renewed":  {newHistory(on(forAnHour, acquired("x", 0, 1, 1)), released("x", 2, 3, 1), withError(touched("x", 4, 5, 1), oracle.NotHeld)), true},
		"finished, and gone too early":     {newHistory(on(forAnHour, acquired("x", 0, 1, 1)), released("x", 2, 3, 1), notFound("y", 4, 5)), false},
	})
	// A leader that rejects a request from its local state may report an earlier holder.
	h := newHistory(acquired("x", 0, 1, 1), released("x", 2, 3, 1), acquired("y", 4, 5, 2), refused("z", 6, 7, 1))
	expect(t, oracle.NothingLost(h, nil, oracle.Limits{SpuriousRefusals: true}))
}

func windingDown(h oracle.Hold, s float64) oracle.Hold {
	h.WindDown = seconds(s)
	return h
}

func TestToldInTime(t *testing.T) {
	runVerdict(t, "told in time", oracle.ToldInTime, map[string]verdictTest{
		"at the deadline":                               {with(newHistory(acquired("x", 0, 1, 1), acquired("y", 8, 9, 2)), lostHandle(1, "x", 1, 1, 9, 9)), true},
		"after the deadline":                            {with(newHistory(acquired("x", 0, 1, 1)), lostHandle(1, "x", 1, 1, 9.001, 9)), false},
		"after the next one":                            {with(newHistory(acquired("x", 0, 1, 1), acquired("y", 8, 8.999, 2)), lostHandle(1, "x", 1, 1, 9, 9)), false},
		"after the next one of another name":            {with(newHistory(acquired("x", 0, 1, 1), onName("b", acquired("y", 8, 8.5, 2))), lostHandle(1, "x", 1, 1, 9, 9)), true},
		"after one before":                              {with(newHistory(acquired("y", 0, 0.5, 1), acquired("x", 0, 1, 2)), lostHandle(2, "x", 2, 1, 9, 9)), true},
		"after an administrator ended it":               {with(newHistory(acquired("x", 0, 1, 1), forceReleased("z", 2, 3, 1), acquired("y", 4, 5, 2)), lostHandle(1, "x", 1, 1, 6, 9)), true},
		"after the next one, and then unlocked at once": {with(newHistory(acquired("x", 0, 1, 1), acquired("y", 4, 5, 2), released("x", 6, 7, 1)), lostHandle(1, "x", 1, 1, 6, 9)), false},
		"an administrator came after":                   {with(newHistory(acquired("x", 0, 1, 1), acquired("y", 4, 5, 2), forceReleased("z", 7, 8, 1)), lostHandle(1, "x", 1, 1, 6, 9)), false},
		"unlocked":                                      {with(newHistory(acquired("x", 0, 1, 1), acquired("y", 8, 9, 2)), handle(1, "x", 1, 1, 12)), true},
		"unknown deadline":                              {with(newHistory(acquired("x", 0, 1, 1)), lostHandle(1, "x", 1, 1, 9, 0)), true},
		"lost before the client had it":                 {with(newHistory(waited("x", 0, 20, 1), acquired("y", 15, 16, 2)), lostHandle(1, "x", 1, 20, 20, 9.89)), true},
	})
}

func TestFIFOWithoutJournal(t *testing.T) {
	verdict := func(h oracle.History, l oracle.Limits) oracle.Report { return oracle.FIFO(h, nil, l) }
	runVerdict(t, "first come, first served", verdict, map[string]verdictTest{
		"in order":                             {newHistory(withPlace(waited("x", 0, 9, 1), 2, 1), waited("y", 3, 9, 2)), true},
		"out of order":                         {newHistory(withPlace(waited("x", 0, 9, 2), 2, 1), waited("y", 3, 9, 1)), false},
		"out of order without known positions": {newHistory(waited("x", 0, 9, 2), waited("y", 3, 9, 1)), true},
		"queued after the other request began": {newHistory(withPlace(waited("x", 0, 9, 2), 3, 1), waited("y", 3, 9, 1)), true},
		"on another name":                      {newHistory(withPlace(waited("x", 0, 9, 2), 2, 1), onName("b", waited("y", 3, 9, 1))), true},
		"one that does not wait":               {newHistory(withPlace(waited("x", 0, 9, 2), 2, 1), acquired("y", 3, 9, 1)), false},
		"one that gave up":                     {newHistory(withPlace(withError(waited("x", 0, 9, 2), oracle.Other), 2, 1), waited("y", 3, 9, 1)), true},
		"position increased":                   {newHistory(withPlace(withPlace(withPlace(waited("x", 0, 9, 2), 1, 2), 2, 1), 8, 3), waited("y", 3, 9, 1)), true},
		"position decreased":                   {newHistory(withPlace(withPlace(waited("x", 0, 9, 2), 2, 3), 8, 1), waited("y", 3, 9, 1)), false},
		"many":                                 {newHistory(withPlace(waited("v", 0, 9, 4), 1, 1), withPlace(waited("w", 1.5, 9, 1), 2, 2), waited("x", 3, 9, 5), waited("y", 3, 9, 3)), false},
	})
}

func TestRecordingFlaws(t *testing.T) {
	h := newHistory(acquired("x", 0, 1, 1), unknown(acquired("y", 2, 3, 0)))
	h.Ops[1].Owner = h.Ops[0].Owner
	h.Ops[1].ID = h.Ops[0].ID
	if r := oracle.Check(h, nil, oracle.Limits{}); r.OK() || len(r.Undecided) != 2 {
		t.Errorf("two calls of one owner and one number: %v", r)
	}
}

func TestClassify(t *testing.T) {
	for _, test := range []struct {
		err     error
		outcome oracle.Outcome
		class   oracle.Class
	}{
		{nil, oracle.OK, oracle.NoError},
		{fmt.Errorf("touch: %w", sema.ErrNotHeld), oracle.Failed, oracle.NotHeld},
		{sema.ErrLost, oracle.Failed, oracle.NotHeld},
		{sema.ErrNotFound, oracle.Failed, oracle.NotFound},
		{&sema.HeldError{}, oracle.Failed, oracle.HeldByOther},
		{sema.ErrNoLeader, oracle.Failed, oracle.Other},
		{&sema.OutcomeUnknownError{Cause: sema.ErrNotHeld}, oracle.Unknown, oracle.Other},
		{errors.Join(sema.ErrNotHeld, sema.ErrOutcomeUnknown), oracle.Unknown, oracle.Other},
	} {
		if outcome, class := oracle.Classify(test.err); outcome != test.outcome || class != test.class {
			t.Errorf("%v: %v, class %d", test.err, outcome, class)
		}
	}
}

func TestKindsAndOutcomesHaveNames(t *testing.T) {
	got := fmt.Sprint(oracle.Acquire, oracle.Wait, oracle.Touch, oracle.Release, oracle.Get, oracle.Stale, oracle.Force, oracle.Kind(0), oracle.Kind(99),
		oracle.Pending, oracle.OK, oracle.Failed, oracle.Unknown, oracle.Outcome(9), time.Second)
	want := "acquire wait touch release get stale get forced release Kind(0) Kind(99) pending ok failed outcome unknown Outcome(9) 1s"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
