package scan

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/bindings/go/internal/value"
)

// Types that PostgreSQL returns in its own text form, and that have a Go type.

// parsePrefix parses an inet or a cidr. The text of a single address has no prefix length.
func parsePrefix(text string) (netip.Prefix, bool) {
	if prefix, err := netip.ParsePrefix(text); err == nil {
		return prefix, true
	}
	address, err := netip.ParseAddr(text)
	return netip.PrefixFrom(address, address.BitLen()), err == nil
}

// scanAddress stores an inet or a cidr if dst has one of Go's types for addresses. Otherwise it returns false.
func scanAddress(dst any, v value.Value) (scanned bool, err error) {
	prefix, ok := parsePrefix(string(v.Bytes))
	if v.Kind != value.Text || !ok {
		return false, nil
	}
	switch dst := dst.(type) {
	case *netip.Prefix:
		*dst = prefix
	case *netip.Addr:
		if !prefix.IsSingleIP() {
			return true, fmt.Errorf("cannot scan %v, which is not a single address, into %T", prefix, dst)
		}
		*dst = prefix.Addr()
	case *net.IP:
		*dst = prefix.Addr().AsSlice()
	case *net.IPNet:
		*dst = net.IPNet{IP: prefix.Addr().AsSlice(), Mask: net.CIDRMask(prefix.Bits(), prefix.Addr().BitLen())}
	default:
		return false, nil
	}
	return true, nil
}

// scanNoAddress stores the NULL of an inet or a cidr if dst has one of the types of package netip, whose zero value is not
// a valid address. Otherwise it returns false.
func scanNoAddress(dst any, v value.Value) bool {
	if v.Type != value.TypeInet && v.Type != value.TypeCIDR {
		return false
	}
	switch dst := dst.(type) {
	case *netip.Addr:
		*dst = netip.Addr{}
	case *netip.Prefix:
		*dst = netip.Prefix{}
	default:
		return false
	}
	return true
}

// parseHardware parses a macaddr or a macaddr8. It returns false for a value of another type.
func parseHardware(v value.Value) (net.HardwareAddr, bool) {
	if v.Kind != value.Text || v.Type != value.TypeMacaddr && v.Type != value.TypeMacaddr8 {
		return nil, false
	}
	address, err := net.ParseMAC(string(v.Bytes))
	return address, err == nil
}

// fromHardware returns a hardware address as a text such as 08:00:2b:01:02:03, or as its bytes for a bytea.
func fromHardware(address net.HardwareAddr) value.Value {
	if address == nil {
		return value.Value{}
	}
	text := value.FromText(address.String())
	text.ForType = func(number uint32) (value.Value, error) {
		if number == value.TypeBytea {
			return value.FromBytes(address), nil
		}
		return value.FromText(address.String()), nil
	}
	return text
}

// fromNetwork returns a network as a text such as 10.0.0.0/8.
func fromNetwork(network net.IPNet) (value.Value, error) {
	whole, err := toJSON(network)
	whole.ForType = func(number uint32) (value.Value, error) {
		switch {
		case isJSON(number):
			return toJSON(network)
		case network.IP == nil:
			return value.Value{}, errors.New("a net.IPNet without an address cannot be a parameter")
		}
		return value.FromText(network.String()), nil
	}
	return whole, err
}

// fromAddress returns an address, or a network, in the form that its parameter needs. plain is its text, which is empty if
// the address is not valid: that is NULL.
func fromAddress(address any, plain value.Value) value.Value {
	open := plain
	open.ForType = func(number uint32) (value.Value, error) {
		switch number {
		case value.TypeJSON, value.TypeJSONB:
			return toJSON(address)
		case value.TypeInet, value.TypeCIDR:
			if len(plain.Bytes) == 0 {
				return value.Value{}, nil
			}
		}
		return plain, nil
	}
	return open
}

// The lengths that pgx assumes for the units of an interval that have no fixed length.
const (
	day   = 24 * time.Hour
	month = 30 * day
)

var units = map[string]time.Duration{
	"day": day, "days": day, "mon": month, "mons": month, "year": 12 * month, "years": 12 * month,
}

// scanInterval stores an interval in the server's own form, such as `1 mon -2 days 03:04:05.6` (IntervalStyle
// postgres).
func scanInterval(dst *time.Duration, v value.Value) error {
	length, ok := parseInterval(string(v.Bytes))
	if !ok {
		return fmt.Errorf("cannot scan an interval that is too long, or not in the form of IntervalStyle postgres, into %T", dst)
	}
	*dst = length
	return nil
}

func parseInterval(text string) (length time.Duration, ok bool) {
	words := strings.Fields(text)
	for len(words) >= 2 {
		count, err := strconv.ParseInt(words[0], 10, 32)
		unit, known := units[words[1]]
		if err != nil || !known {
			return 0, false
		}
		part := time.Duration(count) * unit
		if length, ok = sum(length, part); !ok || part/unit != time.Duration(count) {
			return 0, false
		}
		words = words[2:]
	}
	if len(words) == 0 {
		return length, text != ""
	}
	clock, ok := parseClock(words[0])
	if !ok {
		return 0, false
	}
	return sum(length, clock)
}

// sum adds two durations. It returns false if the result is too long for one.
func sum(a, b time.Duration) (time.Duration, bool) { return a + b, (a+b > a) == (b > 0) }

// parseClock parses hours, minutes and seconds, with or without a sign.
func parseClock(text string) (length time.Duration, ok bool) {
	plain := strings.TrimLeft(text, "+-")
	parts := strings.Split(plain, ":")
	if len(parts) != 3 {
		return 0, false
	}
	length, err := time.ParseDuration(parts[0] + "h" + parts[1] + "m" + parts[2] + "s")
	if strings.HasPrefix(text, "-") {
		length = -length
	}
	return length, err == nil
}
