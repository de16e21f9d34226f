# gnuplot docs/plots/slow_disk.gnuplot
# Data: bench_slow_disk 8 > docs/plots/slow_disk.txt
set terminal svg size 800,620 font "sans,12" noenhanced background "#ffffff"
set output "docs/plots/slow_disk.svg"
phase = 8
rows(ring) = sprintf("< grep '^%s ' docs/plots/slow_disk.txt", ring)
set multiplot layout 3,1
set xrange [0:5 * phase]
set xtics phase
set logscale y
set yrange [0.2:2000]
set ylabel "put and get, ms"
set grid y
set lmargin 10
set key right top samplen 2
set object 1 rect from phase, graph 0 to 2 * phase, graph 1 fc rgb "#fbe9c4" fs solid noborder behind
set object 2 rect from 3 * phase, graph 0 to 4 * phase, graph 1 fc rgb "#f6d3d3" fs solid noborder behind
set label 1 "slow disk" at 1.5 * phase, graph 0.88 center
set label 2 "hung disk" at 3.5 * phase, graph 0.88 center

array rings = ["last_write_wins", "vector_clocks", "leaders"]
array titles = ["Quorum<3, 2, 2> with last-write-wins", "Quorum<3, 2, 2> with vector clocks", "LeaderFollower<3>"]
do for [n = 1:3] {
    set title titles[n] offset 0, -0.7
    if (n == 3) { set xlabel "seconds" }
    plot rows(rings[n]) using 2:4 with lines lw 2 lc rgb "#c0182a" title "p99", \
         rows(rings[n]) using 2:3 with lines lw 2 lc rgb "#305090" title "p50"
}
