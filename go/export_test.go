package fusee

// Unregister removes an error's name, as a deploy may.
func Unregister(name ErrorKind) {
	what, _ := registry.byName.LoadAndDelete(name)
	registry.names.Delete(what)
}
