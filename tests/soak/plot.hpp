// Writes the two lives of a cell as a gnuplot script that contains its data.
#pragma once

#include "cells.hpp"
#include <algorithm>
#include <filesystem>
#include <fstream>

namespace soak {

inline void write_plot(const std::filesystem::path& directory, const Cell& cell, const Trace& small,
                       const Trace& large) {
    std::string name = cell.name;
    std::ranges::replace(name, '/', '-');
    std::filesystem::create_directories(directory);
    std::ofstream script(directory / (name + ".gnuplot"));
    for (const Trace* trace : {&small, &large}) {
        script << (trace == &small ? "$small" : "$large") << " << END\nphase";
        for (const char* quantity : quantity_names) script << ' ' << quantity;
        for (const Sample& sample : trace->samples) {
            script << '\n' << (sample.phase > Phase::last ? "# " : "") << static_cast<int>(sample.phase) + 1;
            for (const double count : sample.counts) script << ' ' << count;
        }
        script << "\nEND\n";
    }
    script << "set terminal svg size 1200,900 font 'sans,12' noenhanced background '#ffffff'\n"
           << "set output " << std::filesystem::absolute(directory / (name + ".svg")) << "\n"
           << "set multiplot layout 4,3 title '" << cell.name
           << ", by simulated seconds. Red has 16 times the unrelated data of blue.'\n"
           << "set yrange [0:1<*]; set grid y; unset key\n";
    for (unsigned at = errors; at < seconds; ++at) {
        if (small.over(Phase::first, Phase::last)[at] + large.over(Phase::first, Phase::last)[at] == 0) continue;
        const std::string quantity = quantity_names[at];
        const std::string curve = " using 'seconds':(column('" + quantity + "')" +
                                  (at < files ? " / column('operations')" : "") + ") with lines lw 2 lc rgb ";
        const bool is_bytes = at == read_bytes || at == written_bytes || (at >= memory && at <= live_bytes);
        script << "set format y '" << (is_bytes ? "%.1s %cB" : "%g") << "'\n";
        script << "set title '" << (at == unhealthy ? "unhealthy" : quantity) << (at < files ? " per operation" : "")
               << "'\nplot $small" << curve << "'#305090', $large" << curve << "'#c0182a'\n";
    }
    script << "unset multiplot\n";
}

} // namespace soak
