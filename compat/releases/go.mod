// This directory has no Go code. This file keeps its archives out of the zip that "go get" downloads.
module github.com/semanode/sema/compat/releases
