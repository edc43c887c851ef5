package oracle_test

import (
	"testing"

	"github.com/semanode/sema/internal/testkit/oracle"
)

func TestLinearizable(t *testing.T) {
	for name, h := range map[string]struct {
		oracle.History
		valid    bool
		spurious bool
	}{
		"one after the other":                                    {newHistory(acquired("x", 0, 1, 1), released("x", 2, 3, 1), acquired("y", 4, 5, 2)), true, false},
		"granted while another client holds":                     {newHistory(acquired("x", 0, 1, 1), acquired("y", 2, 3, 2)), false, false},
		"granted while the release is in progress":               {newHistory(acquired("x", 0, 1, 1), released("x", 2, 9, 1), acquired("y", 3, 4, 2)), true, false},
		"granted while a release is unknown":                     {newHistory(acquired("x", 0, 1, 1), unknown(released("x", 2, 3, 1)), acquired("y", 5, 6, 2)), true, false},
		"granted while a release is pending":                     {newHistory(acquired("x", 0, 1, 1), pending(released("x", 2, 3, 1)), acquired("y", 5, 6, 2)), true, false},
		"granted before the release began":                       {newHistory(acquired("x", 0, 1, 1), acquired("y", 2, 3, 2), released("x", 4, 5, 1)), false, false},
		"granted in the instant of the release":                  {newHistory(acquired("x", 0, 1, 1), released("x", 2, 2, 1), acquired("y", 2, 2, 2)), true, false},
		"granted in an instant that was before the release":      {oracle.History{Ops: numbered(newHistory(acquired("x", 0, 1, 1), acquired("y", 2, 2, 2), released("x", 2, 2, 1)).Ops...)}, false, false},
		"granted in an instant that was after the release":       {oracle.History{Ops: numbered(newHistory(acquired("x", 0, 1, 1), released("x", 2, 2, 1), acquired("y", 2, 2, 2)).Ops...)}, true, false},
		"a release that failed for certain":                      {newHistory(acquired("x", 0, 1, 1), withError(released("x", 2, 3, 1), oracle.Other), acquired("y", 4, 5, 2)), false, false},
		"release returns not held after its first try succeeded": {newHistory(acquired("x", 0, 1, 1), withError(released("x", 2, 5, 1), oracle.NotHeld), acquired("y", 3, 4, 2)), true, false},
		"a release of what is gone":                              {newHistory(acquired("x", 0, 1, 1), released("x", 2, 3, 1), acquired("y", 4, 5, 2), released("x", 6, 7, 1), found("z", 8, 9, 2)), true, false},
		"still there after its release":                          {newHistory(acquired("x", 0, 1, 1), released("x", 2, 3, 1), found("y", 4, 5, 1)), false, false},
		"release returns not held for a held lock":               {newHistory(acquired("x", 0, 1, 1), withError(released("x", 2, 3, 1), oracle.NotHeld), touched("x", 4, 5, 1)), false, false},

		"release without a token":                  {newHistory(acquired("x", 0, 1, 1), released("x", 2, 3, 0), acquired("y", 2, 3, 2)), true, false},
		"another client's release without a token": {newHistory(acquired("x", 0, 1, 1), released("y", 2, 3, 0), acquired("y", 2, 3, 2)), false, false},

		"expired in time":                                    {newHistory(acquired("x", 0, 1, 1), forced("y", 9, 9.9, 1), acquired("y", 9.95, 10, 2)), true, false},
		"expired too early":                                  {newHistory(acquired("x", 0, 1, 1), forced("y", 9, 9.8, 1)), false, false},
		"expired too early after a renewal":                  {newHistory(acquired("x", 0, 1, 1), touched("x", 5, 6, 1), forced("y", 13, 14, 1)), false, false},
		"expired in time after a renewal":                    {newHistory(acquired("x", 0, 1, 1), touched("x", 5, 6, 1), forced("y", 13, 15, 1)), true, false},
		"expired in time after a renewal of unknown outcome": {newHistory(acquired("x", 0, 1, 1), unknown(touched("x", 5, 6, 1)), forced("y", 9, 10, 1)), true, false},
		"expired too early by the handle's deadline":         {with(newHistory(acquired("x", 0, 1, 1), forced("y", 13, 14, 1)), lostHandle(1, "x", 1, 1, 20, 20)), false, false},
		"acquired right after an unlock":                     {with(newHistory(acquired("x", 0, 1, 1), acquired("y", 4, 5, 2)), handle(1, "x", 1, 1, 3)), true, false},
		"expired by two":                                     {newHistory(acquired("x", 0, 1, 1), forced("y", 11, 12, 1), forced("z", 11, 12, 1)), false, false},
		"a release in progress does not allow early expiry":  {newHistory(acquired("x", 0, 1, 1), released("x", 2, 5, 1), forced("y", 3, 4, 1)), false, false},
		"taken before it was reclaimed as expired":           {newHistory(acquired("x", 0, 1, 1), acquired("z", 10, 11, 2), forced("y", 12, 13, 1)), false, false},
		"not held yet":                                       {newHistory(withError(touched("x", 0, 1, 1), oracle.NotHeld), acquired("x", 2, 3, 1)), true, false},
		"expired and renewed late":                           {newHistory(acquired("x", 0, 1, 1), touched("x", 15, 16, 1), refused("y", 16, 17, 1)), true, false},
		"expired, taken and renewed late":                    {newHistory(acquired("x", 0, 1, 1), acquired("y", 12, 13, 2), touched("x", 15, 16, 1)), false, false},
		"a renewal finds it gone too early":                  {newHistory(acquired("x", 0, 1, 1), withError(touched("x", 5, 6, 1), oracle.NotHeld)), false, false},
		"a renewal finds it gone":                            {newHistory(acquired("x", 0, 1, 1), withError(touched("x", 5, 9.9, 1), oracle.NotHeld)), true, false},
		"reported as gone, then as held":                     {newHistory(acquired("x", 0, 1, 1), withError(touched("x", 10, 11, 1), oracle.NotHeld), found("y", 12, 13, 1)), false, false},

		"force-released":                    {newHistory(acquired("x", 0, 1, 1), forceReleased("z", 2, 3, 1), acquired("y", 4, 5, 2)), true, false},
		"force-released twice":              {newHistory(acquired("x", 0, 1, 1), forceReleased("z", 2, 3, 1), forceReleased("z", 4, 5, 1), acquired("y", 6, 7, 2)), true, false},
		"there after it was force-released": {newHistory(acquired("x", 0, 1, 1), forceReleased("z", 2, 3, 1), touched("x", 4, 5, 1)), false, false},
		"forced release finds no holder":    {newHistory(acquired("x", 0, 1, 1), withError(forceReleased("z", 2, 3, 1), oracle.NotFound)), true, false},
		"forced release of another token":   {newHistory(acquired("x", 0, 1, 1), forceReleased("z", 2, 3, 7), notFound("y", 4, 5)), false, false},

		"free in the meantime":                 {newHistory(acquired("x", 0, 1, 1), released("x", 2, 3, 1), meantime("y", 2, 3)), true, false},
		"free in the meantime, and it was not": {newHistory(acquired("x", 0, 1, 1), meantime("y", 2, 3), found("z", 4, 5, 1)), false, false},
		"free between two holds":               {newHistory(acquired("x", 0, 1, 1), released("x", 2, 4, 1), waited("y", 1, 4, 2), notFound("z", 3, 4)), true, false},
		"free before the first hold":           {newHistory(notFound("z", 0, 1), acquired("x", 0, 2, 1), notFound("z", 0, 3)), true, false},
		"free while held":                      {newHistory(acquired("x", 0, 1, 1), notFound("z", 2, 3)), false, false},
		"free in one of two gaps":              {newHistory(waited("x", 0, 9, 1), waited("y", 0, 9, 2), unknown(released("x", 1, 2, 1)), unknown(released("y", 1, 2, 2)), notFound("z", 3, 4), notFound("z", 5, 6)), true, false},
		"free in too many gaps":                {newHistory(waited("x", 0, 9, 1), unknown(released("x", 0, 2, 1)), found("z", 1, 2, 1), notFound("z", 3, 4), found("z", 5, 6, 1)), false, false},

		"an unknown acquire shows up":                 {newHistory(unknown(acquired("x", 0, 1, 0)), showing(1, found("y", 5, 6, 1)), notFound("y", 7, 8)), true, false},
		"an unknown acquire shows up twice":           {newHistory(unknown(acquired("x", 0, 1, 0)), showing(1, found("y", 5, 6, 1)), notFound("y", 7, 8), showing(1, found("y", 9, 10, 1))), false, false},
		"an unknown acquire shows up before it began": {newHistory(showing(2, found("y", 0, 1, 1)), unknown(acquired("x", 2, 3, 0))), false, false},
		"a pending wait is granted":                   {newHistory(acquired("x", 0, 1, 1), pending(waited("y", 1, 9, 0)), released("x", 2, 3, 1), showing(2, refused("z", 4, 5, 2))), true, false},
		"a wait that gave up was granted meanwhile":   {newHistory(withError(waited("x", 0, 9, 0), oracle.Other), showing(1, found("y", 5, 6, 1)), acquired("z", 10, 11, 2)), true, false},
		"a wait that gave up is granted later":        {newHistory(withError(waited("x", 0, 9, 0), oracle.Other), showing(1, found("y", 10, 11, 1))), false, false},
		"granted twice, only the second acknowledged": {newHistory(showing(2, found("y", 2, 3, 1)), acquired("x", 0, 9, 2)), true, false},
		"granted once more after the response":        {newHistory(acquired("x", 0, 1, 1), released("x", 2, 3, 1), showing(1, found("y", 10, 11, 2))), false, false},

		"handed over before the next holder was notified": {newHistory(acquired("x", 0, 1, 1), waited("y", 1, 9, 2), released("x", 2, 3, 1), refused("z", 4, 5, 2)), true, false},
		"rejection names a future holder":                 {newHistory(acquired("x", 0, 1, 1), waited("y", 1, 9, 2), refused("z", 4, 5, 2), released("x", 6, 7, 1)), false, false},
		"rejection names a past holder":                   {newHistory(acquired("x", 0, 1, 1), released("x", 2, 3, 1), acquired("y", 4, 5, 2), refused("z", 6, 7, 1)), false, false},
		"local rejection names a past holder":             {newHistory(acquired("x", 0, 1, 1), released("x", 2, 3, 1), acquired("y", 4, 5, 2), refused("z", 6, 7, 1)), true, true},
		"local rejection names a future holder":           {newHistory(acquired("x", 0, 1, 1), waited("y", 1, 9, 2), refused("z", 4, 5, 2), released("x", 6, 7, 1)), false, true},
		"rejected by a lock that was never requested":     {newHistory(showing(9, refused("z", 6, 7, 1)), acquired("x", 8, 9, 2)), true, false},

		"a stale response of the past":                   {newHistory(acquired("x", 0, 1, 1), released("x", 2, 3, 1), stale("y", 8, 9, 1), notFound("y", 9, 10)), true, false},
		"a stale response of the future":                 {newHistory(acquired("x", 0, 1, 1), stale("y", 2, 3, 2), released("x", 4, 5, 1), acquired("y", 6, 7, 2)), false, false},
		"a get of the past":                              {newHistory(acquired("x", 0, 1, 1), released("x", 2, 3, 1), acquired("y", 4, 5, 2), found("z", 8, 9, 1)), false, false},
		"tokens that fall":                               {newHistory(acquired("x", 0, 1, 2), released("x", 2, 3, 2), acquired("y", 4, 5, 1)), false, false},
		"one token twice":                                {newHistory(acquired("x", 0, 1, 1), released("x", 2, 3, 1), acquired("y", 4, 5, 1)), false, false},
		"each name has holds of its own":                 {newHistory(acquired("x", 0, 1, 1), onName("b", acquired("y", 2, 3, 2)), found("z", 4, 5, 1), onName("b", found("z", 4, 5, 2))), true, false},
		"readers side by side":                           {newHistory(on(reader, acquired("x", 0, 1, 1)), on(reader, acquired("y", 2, 3, 2)), touched("x", 4, 5, 1), touched("y", 4, 5, 2)), true, false},
		"a writer next to a reader":                      {newHistory(on(reader, acquired("x", 0, 1, 1)), acquired("y", 2, 3, 2)), false, false},
		"three of two":                                   {newHistory(on(oneOfTwo, acquired("x", 0, 1, 1)), on(oneOfTwo, acquired("y", 2, 3, 2)), on(reader, acquired("z", 4, 5, 3))), false, false},
		"third holder takes a freed permit":              {newHistory(on(oneOfTwo, acquired("x", 0, 1, 1)), on(oneOfTwo, acquired("y", 2, 3, 2)), unknown(released("x", 4, 5, 1)), on(reader, acquired("z", 4, 5, 3))), true, false},
		"third holder takes a permit that is still used": {newHistory(on(oneOfTwo, acquired("x", 0, 1, 1)), on(oneOfTwo, acquired("y", 2, 3, 2)), unknown(released("x", 4, 5, 1)), on(reader, acquired("z", 4, 5, 3)), touched("x", 6, 7, 1)), false, false},
		"capacity for a reader, not a writer":            {newHistory(on(reader, acquired("x", 0, 1, 1)), on(reader, meantime("y", 2, 3)), on(oneOfTwo, meantime("y", 4, 5))), true, false},
		"capacity for a writer next to readers":          {newHistory(on(reader, acquired("x", 0, 1, 1)), meantime("y", 2, 3)), false, false},
		"finished, and others wait":                      {newHistory(on(forAnHour, acquired("x", 0, 1, 1)), released("x", 2, 3, 1), withError(touched("x", 4, 5, 1), oracle.NotHeld), finished(refused("y", 4, 5, 1))), true, false},
		"finished, and taken at once":                    {newHistory(on(forAnHour, acquired("x", 0, 1, 1)), released("x", 2, 3, 1), acquired("y", 4, 5, 2)), false, false},

		"nothing at all": {newHistory(), true, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := oracle.Linearizable(h.History, nil, oracle.Limits{SpuriousRefusals: h.spurious})
			if h.valid {
				expect(t, r)
			} else {
				expect(t, r, "linearizable")
			}
		})
	}
}
