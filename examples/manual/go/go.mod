module manual

go 1.24

require fusee.invalid/fusee v0.0.0

replace fusee.invalid/fusee => ../../../go
