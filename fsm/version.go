package fsm

import "github.com/semanode/sema"

// Levels are the versions of the commands in the log. Each new kind of command, and each new field of one, has
// a level of its own; append only. A node that meets a command above the level that it knows stops, because
// replicas would drift apart if it skipped it. So a leader proposes nothing above the lowest level of the
// members. The highest level that was ever used is part of the state, and never falls.
const (
	LevelBase     = 1 // all commands without the fields below
	LevelAccounts = 2 // Command.Account
	LevelTerms    = 3 // Command.Terms, and Command.Wait of an Expire

	Level = LevelTerms // of this build
)

// Level returns the level that a node must know to decide the command.
func (c *Command) Level() int {
	switch {
	case c.Terms != nil, c.Kind == Expire && c.Wait:
		return LevelTerms
	case c.Account != nil:
		return LevelAccounts
	}
	return LevelBase
}

// Mark returns a command of exactly this level that changes nothing but the level of the state. From then on
// a node that does not know the level stops, does not start, and cannot join. A leader proposes it before the
// first command of that level. Whoever adds a level adds its mark here, with what is new in it, so that every
// older build refuses it.
func Mark(level int) Command {
	c := Command{Kind: Query}
	switch level { // a query ignores both
	case LevelAccounts:
		c.Account = &Account{Identity: "level"}
	case LevelTerms:
		c.Terms = &sema.Terms{Shared: true}
	}
	return c
}

// Know makes the machine behave as one of an older build, which knows entries and snapshots up to this level.
// It is for tests of clusters with nodes of several versions, and must be called before the first entry.
func (m *Machine) Know(level int) { m.maxLevel = level }

// Level returns the highest level of any command so far. Every member knows it, or has stopped.
func (m *Machine) Level() int {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return max(LevelBase, int(m.state.level))
}

// checkLevel returns an error if a command is above maxLevel.
func checkLevel(maxLevel int, commands []Command) error {
	for i := range commands {
		if level := commands[i].Level(); level > maxLevel {
			return tooNewf("command has feature level %d (this build supports %d)", level, maxLevel)
		}
	}
	return nil
}

// CheckEntry returns an error if a machine that knows levels up to this one could not apply the entry.
func CheckEntry(entry []byte, level int) error {
	batch, err := DecodeBatch(entry)
	if err != nil {
		return err
	}
	return checkLevel(level, batch.Commands)
}
