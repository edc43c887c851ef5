package main

import "regexp"

// In the suite's mixed cluster, n2 runs the release. If this checkout has a higher feature level, the release's "status"
// correctly warns that the upgrade is waiting for n2. The released tests were written for clusters of one version, so
// init adds that line to the warnings that they ignore.
func init() {
	const upgradeWaits = `(?m)^semanode: warning: the upgrade from feature level \d+ to \d+ is waiting for n2 \(supports only \d+\): .*\n`
	slowGrant = regexp.MustCompile(slowGrant.String() + "|" + upgradeWaits)
}
