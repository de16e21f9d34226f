# gnuplot docs/plots/postgres.gnuplot
# Data: bench_postgres clients > docs/plots/postgres.txt
set terminal svg size 800,600 font "sans,12" noenhanced background "#ffffff"
set output "docs/plots/postgres.svg"
rows(name, ms) = sprintf("< grep '^%s  *%d ' docs/plots/postgres.txt", name, ms)
set multiplot layout 2,2
set logscale xy
set xrange [0.8:40]
set xtics (1, 8, 32)
set yrange [10:10000]
set xlabel "clients" offset 0, 0.5
set ylabel "per second" offset 1.5, 0
set grid y
set key right bottom samplen 2 font "sans,10"

array names = ["insert", "pop", "absent_key", "by_index"]
array titles = ["AutoIncrement insert", "pop_first()", "Read a shared absent key", "Find a row by an index"]
do for [n = 1:4] {
    set title titles[n] offset 0, -0.7
    plot rows(names[n], 2) using 3:4 with linespoints dt 2 pt 6 lc rgb "#305090" title "SQL, 2 ms", \
         rows(names[n], 2) using 3:5 with linespoints lw 2 pt 7 lc rgb "#305090" title "kvilt, 2 ms", \
         rows(names[n], 40) using 3:4 with linespoints dt 2 pt 6 lc rgb "#c0182a" title "SQL, 40 ms", \
         rows(names[n], 40) using 3:5 with linespoints lw 2 pt 7 lc rgb "#c0182a" title "kvilt, 40 ms"
}
