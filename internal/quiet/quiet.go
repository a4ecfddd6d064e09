// Package quiet discards what libraries write to the standard logger. The program itself logs through slog.
//
// The metrics library logs while it is initialized, if the kernel has no cpu.pressure. Go initializes the first
// package by import path whose imports are ready (The Go Programming Language Specification, Program
// initialization). So this one runs before net/http, which that library imports. It must import nothing else.
package quiet

import (
	"io"
	"log"
)

func init() { log.SetOutput(io.Discard) }
