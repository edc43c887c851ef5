package user

import "sample/internal/options"

func SameOptions(options.Kept) {}

func ChangedOptions(options.Kept) {}
