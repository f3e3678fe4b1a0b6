module quire.invalid/quire

go 1.19
