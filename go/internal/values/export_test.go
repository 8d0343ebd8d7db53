package values

var ReadDirectly = readDirectly
