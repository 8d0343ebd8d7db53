package values

// This file names the location of a time, so that every machine finds the same rules for it.

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"
	_ "time/tzdata" // A replay must find each zone, also in a container without zone files.
)

// A zone is the stored form of a location. The zero value stands for UTC or a bare offset.
type zone struct {
	Local bool   `json:"local,omitzero"` // It was time.Local where the time was made. Without Zone, that was UTC.
	Name  string `json:"name,omitzero"`  // That of a [time.FixedZone].
	Zone  string `json:"zone,omitzero"`  // The name for [time.LoadLocation].

	hasRules bool // The offset varies, so calendar arithmetic needs Zone.
}

var (
	// By name, a *time.Location. Those in otherLocals stand for the time.Local of another machine, so
	// that a replay writes their times as that machine has.
	locations, otherLocals sync.Map
	plainName              = regexp.MustCompile(`^[\w+/:. -]{1,80}$`)
)

func loadLocation(name string) (*time.Location, error) {
	known, ok := locations.Load(name)
	if !ok {
		location, err := time.LoadLocation(name)
		if err != nil || name == "Local" {
			return nil, fmt.Errorf("the time zone %.80q is not known on this machine; update its zone files", name)
		}
		known, _ = locations.LoadOrStore(name, location)
	}
	return known.(*time.Location), nil
}

// systemZone returns the name of the zone in /etc/localtime, or an empty text.
var systemZone = sync.OnceValue(func() string {
	if path, err := os.Readlink("/etc/localtime"); err == nil {
		return nameOfFile(path)
	}
	name, _ := os.ReadFile("/etc/timezone")
	return strings.TrimSpace(string(name))
})

func nameOfFile(path string) string {
	_, name, _ := strings.Cut(path, "zoneinfo/")
	return name
}

func zoneOf(at time.Time) zone {
	location := at.Location()
	if location == time.UTC {
		return zone{}
	}
	name := location.String()
	other, _ := otherLocals.Load(name)
	abbreviation, offset := at.Zone()
	start, end := at.ZoneBounds()
	z := zone{Local: location == time.Local || other == location, hasRules: !start.IsZero() || !end.IsZero()}
	switch {
	case z.Local && !z.hasRules && offset == 0:
		return z
	case !z.Local && !z.hasRules && name == abbreviation:
		if plainName.MatchString(name) {
			z.Name = name
		}
		return z
	case name == "Local":
		name = systemZone()
	case filepath.IsAbs(name):
		name = nameOfFile(name)
	}
	if loaded, err := loadLocation(name); err == nil && name != "" && agree(at, loaded) {
		z.Zone = name
	} else if !z.hasRules {
		return zone{}
	}
	return z
}

// agree reports whether a location has the offsets of a time's own, then and half a year later.
func agree(at time.Time, location *time.Location) bool {
	for _, moment := range []time.Time{at, at.AddDate(0, 6, 0)} {
		_, own := moment.Zone()
		if _, other := moment.In(location).Zone(); own != other {
			return false
		}
	}
	return true
}

// location returns the location for a time that has only its offset so far.
func (z zone) location(at time.Time) (*time.Location, error) {
	if !z.Local && z.Zone == "" {
		if _, offset := at.Zone(); z.Name != "" {
			return time.FixedZone(z.Name, offset), nil
		}
		return at.Location(), nil
	}
	if z.Local {
		if own := zoneOf(at.Local()); own.Local && own.Zone == z.Zone && (z.Zone != "" || !own.hasRules) {
			return time.Local, nil
		}
	}
	name := cmp.Or(z.Zone, "UTC")
	location, err := loadLocation(name)
	if err != nil || !z.Local {
		return location, err
	}
	other, _ := otherLocals.LoadOrStore(name, new(*location))
	return other.(*time.Location), nil
}
