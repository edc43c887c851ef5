package wire

import "errors"

// HoldsRequest selects the locks on names that start with Prefix and sort after After.
type HoldsRequest struct {
	Prefix string
	After  string // Next of the previous page
	// UpTo is the highest token to include, which excludes locks that were granted later. For
	// CountHolds only, zero means the last token granted.
	UpTo uint64
}

// Validate checks the request and returns all errors, joined.
func (r HoldsRequest) Validate() error {
	return errors.Join(validatePrefix("prefix", r.Prefix), validatePrefix("after", r.After))
}

// HoldsPage is the result for one page of locks.
type HoldsPage struct {
	Holds uint64 // number of locks counted or released
	Next  string // the last name examined
	More  bool   // if true, repeat the request with Next as After
	UpTo  uint64 // the requested UpTo or, if that was 0, the last token granted before the call
	// Unsure is true if Holds is only a lower bound, because the leader changed during the call.
	Unsure bool
}
