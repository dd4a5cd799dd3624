package config

// put stores a value, unless a source of higher precedence has set the property. If two sources disagree, it records
// the one that loses.
func (l *loader) put(name string, in Input) {
	winner := in
	loser, contested := l.found[name]
	if loser.Origin.Kind > winner.Origin.Kind {
		winner, loser = loser, winner
	}
	l.found[name] = winner
	if contested && loser.Text != winner.Text {
		l.notes = append(l.notes, Note{Name: name, Origin: loser.Origin, Outcome: Overridden, Detail: "by " + winner.Origin.String()})
	}
}
