//go:build linux

package main

import (
	"context"
	"fmt"

	"github.com/semanode/sema/bench/overload/internal/busy"
)

// interpreter describes the holders of a language other than Go.
type interpreter struct {
	Language busy.Language `json:"language"`
	Version  string        `json:"version"` // empty if the holders were skipped
}

// findInterpreters sets b.languages to the languages whose holders can run, and describes all languages.
func (b *bench) findInterpreters(ctx context.Context) (all []interpreter) {
	for _, language := range []busy.Language{busy.Python, busy.TypeScript} {
		version, err := language.Version(ctx)
		if err == nil {
			b.logf("%s holders: %s", language, version)
			b.languages = append(b.languages, language)
		} else {
			b.logf("skipping the %s holders, which need %s, and a run from the bench directory: %v", language,
				language.Requirement(), err)
		}
		all = append(all, interpreter{language, version})
	}
	return all
}

// startScripts starts the holders of the other languages. etcd has none.
func (t *testbed) startScripts(ctx context.Context) error {
	if t.system == busy.Etcd {
		return nil
	}
	for _, language := range t.languages {
		s, err := busy.StartScript(ctx, language, t.target, t.ScriptLocks, t.TTL)
		if err != nil {
			return err
		}
		t.scripts = append(t.scripts, s)
	}
	return nil
}

// checkScripts counts the lost locks of the other languages. Call it once, after the load has stopped.
func (t *testbed) checkScripts(ctx context.Context) (map[busy.Language]busy.Losses, error) {
	all := make(map[busy.Language]busy.Losses)
	for _, s := range t.scripts {
		losses, err := s.Check(ctx)
		if err != nil {
			return nil, err
		}
		t.logf("%s: lost locks in %s: %s %s", t.name, s.Language, lossesText(&losses), losses.Cause)
		all[s.Language] = losses
	}
	return all, nil
}

// String returns a sentence for the page.
func (i interpreter) String() string {
	if i.Version == "" {
		return fmt.Sprintf("**The %s holders were skipped.** They need %s.", i.Language, i.Language.Requirement())
	}
	return fmt.Sprintf("The %s holders ran on %s.", i.Language, i.Version)
}
