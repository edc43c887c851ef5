package fsm

import (
	"errors"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/protoenc"
)

// checkLimit returns an error unless c is a SetLimit with valid arguments, or another command without any.
func (c *Command) checkLimit() error {
	switch {
	case (c.Kind == SetLimit) != (c.Limit != nil):
		return errors.New("limit arguments are missing, or set on another kind of command")
	case c.Limit == nil:
		return nil
	}
	return c.Limit.Validate()
}

func (a *LimitArgs) append(b []byte) []byte {
	b = protoenc.Uint(b, 1, uint64(a.Permits))
	return protoenc.Bool(b, 2, a.Clear)
}

func (a *LimitArgs) decode(body []byte) error {
	f := fieldReader{rest: body}
	for f.next() {
		switch f.num {
		case 1:
			f.permits(&a.Permits)
		case 2:
			f.bool(&a.Clear)
		default:
			f.unknown("limit arguments")
		}
	}
	return f.err
}

// permits reads a number of permits. The caller must check its range.
func (f *fieldReader) permits(p *int) {
	var n uint32
	f.uint32(&n)
	*p = int(n)
}

func (l *limit) append(b []byte, name string) []byte {
	b = protoenc.String(b, 1, name)
	b = protoenc.Uint(b, 2, uint64(l.permits))
	b = protoenc.String(b, 3, l.owner)
	return protoenc.Uint(b, 4, uint64(l.since))
}

// limit reads the record of a limit. These records follow the holds and tickets, which may exceed their limits and are
// therefore validated without them.
func (d *snapshotDecoder) limit(body []byte) error {
	var name string
	l := new(limit)
	f := fieldReader{rest: body}
	for f.next() {
		switch f.num {
		case 1:
			f.text(&name, sema.MaxNameBytes)
		case 2:
			f.permits(&l.permits)
		case 3:
			f.text(&l.owner, sema.MaxOwnerBytes)
		case 4:
			f.int(&l.since)
		default:
			f.unknown("limit")
		}
	}
	if f.err != nil {
		return f.err
	}
	if err := l.validate(name); err != nil {
		return malformed("the limit of %q: %w", name, err)
	}
	st := d.state
	switch {
	case st.level < LevelLimits:
		return malformed("%q has a limit at feature level %d", name, st.level)
	case name <= d.lastLimit:
		return malformed("the limit of %q is out of order after %q", name, d.lastLimit)
	case st.semaphores.limits.len() == sema.MaxLimits:
		return malformed("more than %d limits", sema.MaxLimits)
	}
	d.lastLimit = name
	st.storeLimit(name, l)
	return nil
}
