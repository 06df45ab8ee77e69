package picodata

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/puddle/v2"
	"github.com/quorate/quorate/bindings/go/quorate"
)

// pgxError returns the error that pgx has for an error of the library. Other errors stay as they are.
func (p *Pool) pgxError(err error) error {
	var own *quorate.Error
	if err == nil || !errors.As(err, &own) {
		return err
	}
	switch ended := own.Unwrap(); {
	case ended == context.Canceled, ended != nil && hadNoConnection(own):
		return ended
	case ended != nil:
		return &failure{own: own, text: "timeout: " + ended.Error(), cause: ended}
	case own.Kind == quorate.KindClosed && own.Outcome == quorate.NotSent:
		return puddle.ErrClosedPool
	case isConnectError(own):
		return p.connectError(own)
	case own.SQLState != "":
		return pgError(own)
	case isInvalidText(own):
		return &pgconn.PgError{Severity: "ERROR", Code: "22P02", Message: own.Message}
	case own.Kind == quorate.KindDisconnected, strings.Contains(own.Message, "the server went down while it prepared"):
		// Programs tell a lost connection by this error of pgx, or by its text.
		return &failure{own: own, text: own.Error() + ": " + io.ErrUnexpectedEOF.Error(), cause: io.ErrUnexpectedEOF}
	}
	return &failure{own: own, text: own.Error()}
}

// hadNoConnection reports whether a call has ended before it got a connection. pgxpool returns the bare error of the context then.
func hadNoConnection(own *quorate.Error) bool {
	return own.Outcome == quorate.NotSent && !isConnectError(own) && (own.Kind == quorate.KindPoolTimeout || own.Node == "")
}

func isConnectError(own *quorate.Error) bool {
	switch own.Kind {
	case quorate.KindConnect, quorate.KindTLS, quorate.KindAuthentication:
		return own.Outcome == quorate.NotSent
	}
	return own.Outcome == quorate.NotSent && own.Severity == "FATAL"
}

// isInvalidText reports whether a text is no value of its parameter's type. With pgx, Picodata finds that out and answers
// with invalid_text_representation. The library does before it sends the statement.
func isInvalidText(own *quorate.Error) bool {
	return own.Kind == quorate.KindMisuse && strings.Contains(own.Message, "the text is not a valid ")
}

// pgError returns the error of a server as it was sent.
func pgError(own *quorate.Error) *pgconn.PgError {
	var sent *pgconn.PgError
	own.As(&sent)
	if sent.File != "" {
		return sent
	}
	// Picodata sends only a severity, a code and a message. If the library has shortened that, the detail has all of it.
	sent.SeverityUnlocalized = ""
	if sent.Code == "XX000" && sent.Detail != "" {
		sent.Message, sent.Detail = sent.Detail, ""
	}
	return sent
}

// connectError returns the error of a call that got no connection, with the errors of the dials and the logins in it.
func (p *Pool) connectError(own *quorate.Error) error {
	var causes []error
	for _, cause := range append([]quorate.Cause{{Node: own.Node, Err: own}}, own.Causes...) {
		if cause.Err.SQLState != "" {
			causes = append(causes, pgError(cause.Err))
		} else if err := p.dialer.failure(cause.Node); err != nil {
			causes = append(causes, err)
		} else if err := p.dialer.tls.lastRefusal(); err != nil && cause.Err.Kind == quorate.KindTLS {
			causes = append(causes, fmt.Errorf("%v: %w", cause.Err, err))
		}
	}
	config := p.config.ConnConfig
	cause := errors.Join(causes...)
	var dialled *pgconn.ConnectError
	if errors.As(cause, &dialled) {
		return &failure{own: own, text: cause.Error(), cause: cause}
	}
	details := own.Error()
	if cause != nil {
		details = cause.Error()
	}
	text := fmt.Sprintf("failed to connect to `user=%s database=%s`: %s", config.User, config.Database, details)
	// Only pgx can make a ConnectError. It wraps what its dial function returns.
	refused := &failure{own: own, text: details, cause: cause}
	offline := withoutNetwork(config, func() (net.Conn, error) { return nil, refused })
	_, wrapped := pgconn.ConnectConfig(context.Background(), &offline.Config)
	return &failure{own: own, text: text, cause: wrapped}
}

// failure is an error that no server has sent for a statement.
type failure struct {
	own   *quorate.Error
	text  string
	cause error
}

func (f *failure) Error() string { return f.text }
func (f *failure) Unwrap() error { return f.cause }

// SafeToRetry is for pgconn.SafeToRetry.
func (f *failure) SafeToRetry() bool { return f.own.Outcome == quorate.NotSent }

// As finds the library's error, and what pgconn.Timeout looks for. A server's error for a statement that was cancelled
// stays hidden, as in pgx.
func (f *failure) As(target any) bool {
	switch target := target.(type) {
	case **quorate.Error:
		*target = f.own
		return true
	case **pgconn.PgError:
		return false
	}
	return f.own.Unwrap() != nil && f.own.As(target)
}

// belongsToRows reports whether pgx has an error only after it has sent the statement, and so returns it with the rows.
func belongsToRows(err error) bool {
	var own *quorate.Error
	return errors.As(err, &own) && (own.Outcome != quorate.NotSent || isInvalidText(own))
}
