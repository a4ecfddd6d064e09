// Package panics turns a panic into an error. That is for the code behind pages and metrics: all coordinators have the
// same history, so one bug in reading it would end all processes that alert.
package panics

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"runtime/debug"
)

// ErrBug stands for a panic. It leaves out the panic's value, so a page may show it.
var ErrBug = errors.New("internal error: this is a bug in mailquorum, and this host's log has the details")

// Catch returns the error of f. If f panics, Catch logs that with the stack, and returns ErrBug. f must release its
// locks with defer. A nil log stands for slog.Default. http.ErrAbortHandler is no bug, and is not caught.
func Catch(log *slog.Logger, f func() error) (err error) {
	if log == nil {
		log = slog.Default()
	}

	defer func() {
		switch value := recover(); value {
		case nil:
		case http.ErrAbortHandler:
			panic(value)
		default:
			log.Error("recovered from a panic: please report this bug",
				"panic", fmt.Sprint(value), "stack", string(debug.Stack()))
			err = ErrBug
		}
	}()
	return f()
}
