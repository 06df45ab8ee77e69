package capi

// #include "shim.h"
// QG_WITHIN(connection_listen,
//           (const quorate_connection *connection, const char *channel, size_t channel_len, int64_t timeout_ms,
//            const quorate_cancel *cancel, quorate_error **error),
//           (connection, channel, channel_len, timeout_ms, cancel, error))
import "C"

import "context"

// Notification is a notification sent with PostgreSQL's NOTIFY.
type Notification struct {
	// PID is the pg_backend_pid() of the session that has sent it.
	PID     uint32
	Channel string
	Payload string
}

// RefuseListen has the connection refuse the statement LISTEN. Listen still works.
func (c *Conn) RefuseListen() {
	c.mu.Lock()
	defer c.mu.Unlock()
	// It fails only if the connection is closed.
	C.quorate_connection_refuse_listen(c.handle, nil)
}

// Listen listens to a channel, whose name is taken as it is.
func (c *Conn) Listen(ctx context.Context, channel string) error {
	return c.call(ctx, func(b *bounds) error {
		return call(ctx, channel, func(native **C.quorate_error) C.quorate_status {
			return C.qg_connection_listen(c.handle, stringData(channel), C.size_t(len(channel)), b.timeout, b.handle(), native)
		})
	})
}

// WaitForNotification returns the next notification. It waits until ctx ends: the configured timeout does not apply.
func (c *Conn) WaitForNotification(ctx context.Context) (*Notification, error) {
	var next *C.quorate_notification
	err := c.call(ctx, func(b *bounds) error {
		if b.deadline.IsZero() {
			b.timeout = C.QUORATE_TIMEOUT_NONE
		}
		return call(ctx, c, func(native **C.quorate_error) C.quorate_status {
			return C.quorate_connection_wait_for_notification(c.handle, b.timeout, b.handle(), &next, native)
		})
	})
	if err != nil {
		return nil, err
	}
	if next == nil {
		failure := unsent(KindTimeout, "no notification has arrived")
		failure.Ended = context.DeadlineExceeded
		return nil, Publish(failure)
	}
	defer C.quorate_notification_free(next)
	var length C.size_t
	text := func(pointer *C.char) string { return goString(pointer, length) }
	return &Notification{
		PID:     uint32(C.quorate_notification_process_id(next)),
		Channel: text(C.quorate_notification_channel(next, &length)),
		Payload: text(C.quorate_notification_payload(next, &length)),
	}, nil
}
