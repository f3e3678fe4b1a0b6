CREATE TABLE "t"("a" /* no values yet */, "b" REAL /* imported from {"decimal":"comma","unit":"€"} */, "c" TEXT /* imported from {"date_format":"%d/%m/%Y"} */)
