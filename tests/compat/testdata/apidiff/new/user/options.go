package user

import "sample/internal/layer/options"

func SameOptions(options.Kept) {}

func ChangedOptions(options.Other) {}
