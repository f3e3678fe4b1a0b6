module release

go 1.19

require quire.invalid/quire v0.0.0

replace quire.invalid/quire => ../../../../../../../clients/go
