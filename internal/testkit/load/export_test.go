package load

// UseVirtualTime makes runs with a rate work in virtual time.
func UseVirtualTime() { newSleeper = func() (sleeper, error) { return timerSleeper{}, nil } }
