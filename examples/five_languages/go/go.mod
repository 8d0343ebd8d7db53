module worker

go 1.27

require fusee.invalid/fusee v0.0.0

replace fusee.invalid/fusee => ../../../go
